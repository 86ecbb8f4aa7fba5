SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE SCHEMA released;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE released.leases (
    name text NOT NULL COLLATE pg_catalog."C",
    owner text NOT NULL COLLATE pg_catalog."C",
    acquired timestamp with time zone NOT NULL,
    renewed timestamp with time zone NOT NULL,
    expires timestamp with time zone NOT NULL,
    metadata text
)
WITH (fillfactor='50');
CREATE SEQUENCE released.leases_token
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/67tyuiukzm3ncpqx', '2027-01-04 03:07:19.450401+00', '2027-01-04 03:07:19.455495+00', '2027-01-04 03:07:39.455495+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/6xippgjgih5zfuxf', '2027-01-04 03:07:19.457583+00', '2027-01-04 03:07:19.458475+00', '2027-01-04 03:07:39.458475+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/vdbug45wset6ryme', '2027-01-04 03:07:19.459232+00', '2027-01-04 03:07:19.460016+00', '2027-01-04 03:07:39.460016+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/rqhdbgfncafiwkqy', '2027-01-04 03:07:19.460742+00', '2027-01-04 03:07:19.461443+00', '2027-01-04 03:07:39.461443+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/zh2a2h3swmlyd4dv', '2027-01-04 03:07:19.462165+00', '2027-01-04 03:07:19.462857+00', '2027-01-04 03:07:39.462857+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/vrdzh3k2ex7d3pqz', '2027-01-04 03:07:19.463637+00', '2027-01-04 03:07:19.464302+00', '2027-01-04 03:07:39.464302+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/wymfkpi4egc5qu3l', '2027-01-04 03:07:19.464809+00', '2027-01-04 03:07:19.465694+00', '2027-01-04 03:07:39.465694+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/5mm4xda4dfxinapf', '2027-01-04 03:07:19.466293+00', '2027-01-04 03:07:19.467158+00', '2027-01-04 03:07:39.467158+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/c2hhf7ajc5q2d6ya', '2027-01-04 03:07:19.468859+00', '2027-01-04 03:07:19.472905+00', '2027-01-04 03:07:49.468859+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/wan2q6m3bymeyz4p', '2027-01-04 03:07:19.485124+00', '2027-01-04 03:07:19.485124+00', '2027-01-04 03:07:20.285124+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1799032039424286, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
