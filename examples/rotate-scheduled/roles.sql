-- `app` has the application's privileges, and the job logs in as `rotator`.
CREATE ROLE app;
CREATE ROLE rotator LOGIN CREATEROLE;
CREATE ROLE app_a LOGIN IN ROLE app ADMIN rotator;
CREATE ROLE app_b LOGIN IN ROLE app ADMIN rotator;
