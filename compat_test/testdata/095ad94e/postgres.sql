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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/5qqd2wac23qd4vtl', '2026-12-31 00:58:53.519552+00', '2026-12-31 00:58:53.521252+00', '2026-12-31 00:59:13.521252+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/6jhgvdzrg4r3dk2j', '2026-12-31 00:58:53.522874+00', '2026-12-31 00:58:53.523278+00', '2026-12-31 00:59:13.523278+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/hh77ld4ijzckuxyv', '2026-12-31 00:58:53.523592+00', '2026-12-31 00:58:53.524055+00', '2026-12-31 00:59:13.524055+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/wyfroqlf34exiubd', '2026-12-31 00:58:53.524946+00', '2026-12-31 00:58:53.525308+00', '2026-12-31 00:59:13.525308+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/cokysjjpne5ky7tc', '2026-12-31 00:58:53.525537+00', '2026-12-31 00:58:53.525804+00', '2026-12-31 00:59:13.525804+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/uvhatoom7nqc2ibc', '2026-12-31 00:58:53.526022+00', '2026-12-31 00:58:53.526404+00', '2026-12-31 00:59:13.526404+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/hc6lwc55sb2b2idi', '2026-12-31 00:58:53.530582+00', '2026-12-31 00:58:53.530946+00', '2026-12-31 00:59:13.530946+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/djgja4mvukehd3aw', '2026-12-31 00:58:53.531248+00', '2026-12-31 00:58:53.531561+00', '2026-12-31 00:59:13.531561+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/fy6vtoz3jfvfxibk', '2026-12-31 00:58:53.532364+00', '2026-12-31 00:58:53.533664+00', '2026-12-31 00:59:23.532364+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/js6juxksxmdrw7fu', '2026-12-31 00:58:53.53689+00', '2026-12-31 00:58:53.53689+00', '2026-12-31 00:58:54.33689+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798678733514206, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
