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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/azv3dckzkvnpq6ut', '2027-01-02 07:27:16.587925+00', '2027-01-02 07:27:16.592031+00', '2027-01-02 07:27:36.592031+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/sucyshvvny3vn5he', '2027-01-02 07:27:16.592959+00', '2027-01-02 07:27:16.593381+00', '2027-01-02 07:27:36.593381+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/43ym2lyrzm7ixegt', '2027-01-02 07:27:16.593691+00', '2027-01-02 07:27:16.594066+00', '2027-01-02 07:27:36.594066+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/xwqsgl4psepak6xy', '2027-01-02 07:27:16.598387+00', '2027-01-02 07:27:16.598783+00', '2027-01-02 07:27:36.598783+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/cg6pnndoelllmago', '2027-01-02 07:27:16.599104+00', '2027-01-02 07:27:16.5995+00', '2027-01-02 07:27:36.5995+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/rayx5avbdfwjpuc6', '2027-01-02 07:27:16.59986+00', '2027-01-02 07:27:16.600238+00', '2027-01-02 07:27:36.600238+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/5gabnjikkn62erqy', '2027-01-02 07:27:16.602267+00', '2027-01-02 07:27:16.605296+00', '2027-01-02 07:27:36.605296+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/pguppbw3muouwvo5', '2027-01-02 07:27:16.605626+00', '2027-01-02 07:27:16.60602+00', '2027-01-02 07:27:36.60602+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/xykmu5qqvc7ze475', '2027-01-02 07:27:16.607166+00', '2027-01-02 07:27:16.609026+00', '2027-01-02 07:27:46.607166+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/p26yrbtxkdfuwqz3', '2027-01-02 07:27:16.618289+00', '2027-01-02 07:27:16.618289+00', '2027-01-02 07:27:17.418289+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798874836580378, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
