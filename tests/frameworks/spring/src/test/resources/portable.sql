--liquibase formatted sql

--changeset tests:portable
CREATE TABLE IF NOT EXISTS portable (id int);
