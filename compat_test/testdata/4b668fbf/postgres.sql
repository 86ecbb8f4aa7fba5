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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/mtrkqul2q3bbfion', '2026-12-31 23:23:29.926572+00', '2026-12-31 23:23:29.932191+00', '2026-12-31 23:23:49.932191+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/ic6lfd5jlqfplwsr', '2026-12-31 23:23:29.932848+00', '2026-12-31 23:23:29.93431+00', '2026-12-31 23:23:49.93431+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/d2he5rxqqhmfcrzt', '2026-12-31 23:23:29.934883+00', '2026-12-31 23:23:29.935347+00', '2026-12-31 23:23:49.935347+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/asjpe5etialbiohf', '2026-12-31 23:23:29.935764+00', '2026-12-31 23:23:29.936316+00', '2026-12-31 23:23:49.936316+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/qw5j7dlecl7bpe37', '2026-12-31 23:23:29.936917+00', '2026-12-31 23:23:29.937449+00', '2026-12-31 23:23:49.937449+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/jwskzcx4gfuhpmsd', '2026-12-31 23:23:29.937807+00', '2026-12-31 23:23:29.938225+00', '2026-12-31 23:23:49.938225+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/6a7soa2voq7of76h', '2026-12-31 23:23:29.938628+00', '2026-12-31 23:23:29.939185+00', '2026-12-31 23:23:49.939185+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/r4gsyouv3qygnm2p', '2026-12-31 23:23:29.939634+00', '2026-12-31 23:23:29.940154+00', '2026-12-31 23:23:49.940154+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/pwnkcnthd3wi2zra', '2026-12-31 23:23:29.945808+00', '2026-12-31 23:23:29.94877+00', '2026-12-31 23:23:59.945808+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/3joyvvigc74ccdwx', '2026-12-31 23:23:29.957044+00', '2026-12-31 23:23:29.957044+00', '2026-12-31 23:23:30.757044+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798759409910302, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
