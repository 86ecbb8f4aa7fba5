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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/snc3cfjmk2lp7d3d', '2026-12-30 07:38:30.385934+00', '2026-12-30 07:38:30.391756+00', '2026-12-30 07:38:50.391756+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/efcvqmh4lnahoy3l', '2026-12-30 07:38:30.392622+00', '2026-12-30 07:38:30.393903+00', '2026-12-30 07:38:50.393903+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/suwyf4panb4svbka', '2026-12-30 07:38:30.394747+00', '2026-12-30 07:38:30.397106+00', '2026-12-30 07:38:50.397106+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/bnbvf5q7mcgtxzxg', '2026-12-30 07:38:30.397848+00', '2026-12-30 07:38:30.398635+00', '2026-12-30 07:38:50.398635+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/mfdjh52izj5cyoof', '2026-12-30 07:38:30.399237+00', '2026-12-30 07:38:30.400092+00', '2026-12-30 07:38:50.400092+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/xoezkwkaxkhfwzei', '2026-12-30 07:38:30.400644+00', '2026-12-30 07:38:30.401448+00', '2026-12-30 07:38:50.401448+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/2sakeqmborynpjxf', '2026-12-30 07:38:30.401954+00', '2026-12-30 07:38:30.402744+00', '2026-12-30 07:38:50.402744+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/bvyksqucq6focnlx', '2026-12-30 07:38:30.403253+00', '2026-12-30 07:38:30.40403+00', '2026-12-30 07:38:50.40403+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/kw6dcsgb736urqah', '2026-12-30 07:38:30.410628+00', '2026-12-30 07:38:30.414322+00', '2026-12-30 07:39:00.410628+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/gpue2bd2wa7zlhoo', '2026-12-30 07:38:30.424805+00', '2026-12-30 07:38:30.424805+00', '2026-12-30 07:38:31.224805+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798616310361274, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
