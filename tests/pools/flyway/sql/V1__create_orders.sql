CREATE TABLE flyway_orders (id integer);
