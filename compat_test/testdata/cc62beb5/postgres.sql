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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/2wmzwc34anheyv5i', '2027-01-02 12:23:52.588182+00', '2027-01-02 12:23:52.59238+00', '2027-01-02 12:24:12.59238+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/uai5hdc6phpfqdvl', '2027-01-02 12:23:52.593735+00', '2027-01-02 12:23:52.594431+00', '2027-01-02 12:24:12.594431+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/gqprtj4wth5fw6d4', '2027-01-02 12:23:52.594915+00', '2027-01-02 12:23:52.595537+00', '2027-01-02 12:24:12.595537+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/bawz256p7xjiusvl', '2027-01-02 12:23:52.596062+00', '2027-01-02 12:23:52.596803+00', '2027-01-02 12:24:12.596803+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/errujb2wwnrnwr7n', '2027-01-02 12:23:52.597356+00', '2027-01-02 12:23:52.597888+00', '2027-01-02 12:24:12.597888+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/pdykhtsygytgnujq', '2027-01-02 12:23:52.598428+00', '2027-01-02 12:23:52.599001+00', '2027-01-02 12:24:12.599001+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/oi4hwogkes3ab2kl', '2027-01-02 12:23:52.599398+00', '2027-01-02 12:23:52.599964+00', '2027-01-02 12:24:12.599964+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/cd2unstrlzyg346k', '2027-01-02 12:23:52.600372+00', '2027-01-02 12:23:52.600892+00', '2027-01-02 12:24:12.600892+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/b7bzlafx5bwgzdhw', '2027-01-02 12:23:52.602348+00', '2027-01-02 12:23:52.605125+00', '2027-01-02 12:24:22.602348+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/tzoejsroaukjvndm', '2027-01-02 12:23:52.616666+00', '2027-01-02 12:23:52.616666+00', '2027-01-02 12:23:53.416666+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798892632575822, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
