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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/k4vqfgvu6xhqssmr', '2027-01-01 08:40:01.551842+00', '2027-01-01 08:40:01.558466+00', '2027-01-01 08:40:21.558466+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/mpe2zvd5i4lpv2fk', '2027-01-01 08:40:01.560442+00', '2027-01-01 08:40:01.561292+00', '2027-01-01 08:40:21.561292+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/yg5wug4oeajg27uq', '2027-01-01 08:40:01.56193+00', '2027-01-01 08:40:01.562746+00', '2027-01-01 08:40:21.562746+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/i6bbtsklei2f4my6', '2027-01-01 08:40:01.563377+00', '2027-01-01 08:40:01.56423+00', '2027-01-01 08:40:21.56423+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/i7rtjh3owhchd7ew', '2027-01-01 08:40:01.564853+00', '2027-01-01 08:40:01.565558+00', '2027-01-01 08:40:21.565558+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/b3q5ruklc657qquf', '2027-01-01 08:40:01.566127+00', '2027-01-01 08:40:01.566797+00', '2027-01-01 08:40:21.566797+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/b2jm24wimncn4hbm', '2027-01-01 08:40:01.568267+00', '2027-01-01 08:40:01.573226+00', '2027-01-01 08:40:21.573226+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/bqtojnbjdhx5342j', '2027-01-01 08:40:01.573951+00', '2027-01-01 08:40:01.574705+00', '2027-01-01 08:40:21.574705+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/4l3s3hwbg2bb4dxm', '2027-01-01 08:40:01.576771+00', '2027-01-01 08:40:01.581979+00', '2027-01-01 08:40:31.576771+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/v7maw2fkz2crbr2r', '2027-01-01 08:40:01.594866+00', '2027-01-01 08:40:01.594866+00', '2027-01-01 08:40:02.394866+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798792801528787, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
