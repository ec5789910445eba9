-- `app` has the application's privileges, and the job logs in as `rotator`.
CREATE ROLE app;
CREATE ROLE rotator LOGIN CREATEROLE;
CREATE ROLE app_a LOGIN IN ROLE app ADMIN rotator;
CREATE ROLE app_b LOGIN IN ROLE app ADMIN rotator;
-- Otherwise, a table would belong to the user who created it.
ALTER ROLE app_a SET ROLE app;
ALTER ROLE app_b SET ROLE app;
