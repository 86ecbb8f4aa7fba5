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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/zmyosd252hlyiu5v', '2026-12-28 11:09:41.146947+00', '2026-12-28 11:09:41.149774+00', '2026-12-28 11:10:01.149774+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/5slcvalrz4j2sinb', '2026-12-28 11:09:41.15717+00', '2026-12-28 11:09:41.159713+00', '2026-12-28 11:10:01.159713+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/qkmhjpkudw32isg4', '2026-12-28 11:09:41.160134+00', '2026-12-28 11:09:41.160568+00', '2026-12-28 11:10:01.160568+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/hq53xbnv4bswylor', '2026-12-28 11:09:41.160872+00', '2026-12-28 11:09:41.161243+00', '2026-12-28 11:10:01.161243+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/wofzcdswm6sboa4t', '2026-12-28 11:09:41.163773+00', '2026-12-28 11:09:41.164251+00', '2026-12-28 11:10:01.164251+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/nq23oo6mutvbw7hm', '2026-12-28 11:09:41.164571+00', '2026-12-28 11:09:41.16489+00', '2026-12-28 11:10:01.16489+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/oa5fsfc3opfrpgqi', '2026-12-28 11:09:41.165211+00', '2026-12-28 11:09:41.165606+00', '2026-12-28 11:10:01.165606+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/obsvm44m4l5ngphj', '2026-12-28 11:09:41.16593+00', '2026-12-28 11:09:41.166227+00', '2026-12-28 11:10:01.166227+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/qavc2ceste63fgp5', '2026-12-28 11:09:41.173845+00', '2026-12-28 11:09:41.175908+00', '2026-12-28 11:10:11.173845+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/zk7tybcu3zn5kpgl', '2026-12-28 11:09:41.180764+00', '2026-12-28 11:09:41.180764+00', '2026-12-28 11:09:41.980764+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798456181131171, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
