--liquibase formatted sql

--changeset tests:1
CREATE TABLE migrated AS SELECT session_user::text AS login;
