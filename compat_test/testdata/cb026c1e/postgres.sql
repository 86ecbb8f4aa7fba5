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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/c273szg46sw3kszg', '2027-01-02 18:18:20.964279+00', '2027-01-02 18:18:20.968656+00', '2027-01-02 18:18:40.968656+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/zn5o7aoazys6ioap', '2027-01-02 18:18:20.970762+00', '2027-01-02 18:18:20.971673+00', '2027-01-02 18:18:40.971673+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/ipawykete6q5jazi', '2027-01-02 18:18:20.972138+00', '2027-01-02 18:18:20.97281+00', '2027-01-02 18:18:40.97281+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/6kery5r65p3rawne', '2027-01-02 18:18:20.973383+00', '2027-01-02 18:18:20.973953+00', '2027-01-02 18:18:40.973953+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/edgvatlji3ftghjs', '2027-01-02 18:18:20.974458+00', '2027-01-02 18:18:20.97499+00', '2027-01-02 18:18:40.97499+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/nnz77ztwoyzbqwtn', '2027-01-02 18:18:20.975439+00', '2027-01-02 18:18:20.975943+00', '2027-01-02 18:18:40.975943+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/4nzie5sj3jiiotky', '2027-01-02 18:18:20.976355+00', '2027-01-02 18:18:20.976868+00', '2027-01-02 18:18:40.976868+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/j52vcndjcmt7d6ix', '2027-01-02 18:18:20.977333+00', '2027-01-02 18:18:20.977821+00', '2027-01-02 18:18:40.977821+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/4rvq6kvqfpzed5a3', '2027-01-02 18:18:20.979455+00', '2027-01-02 18:18:20.982481+00', '2027-01-02 18:18:50.979455+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/6psaqulc5lenjym5', '2027-01-02 18:18:20.990821+00', '2027-01-02 18:18:20.990821+00', '2027-01-02 18:18:21.790821+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798913900947490, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
