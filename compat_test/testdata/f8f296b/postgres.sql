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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/jf6kgksafec3czfw', '2026-12-29 12:23:49.641778+00', '2026-12-29 12:23:49.649164+00', '2026-12-29 12:24:09.649164+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/inmx2jmk72bw6cdq', '2026-12-29 12:23:49.650504+00', '2026-12-29 12:23:49.651066+00', '2026-12-29 12:24:09.651066+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/nkkqtbodxbka2ian', '2026-12-29 12:23:49.651526+00', '2026-12-29 12:23:49.652083+00', '2026-12-29 12:24:09.652083+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/pmmfjgfhqu34vhpn', '2026-12-29 12:23:49.654666+00', '2026-12-29 12:23:49.655047+00', '2026-12-29 12:24:09.655047+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/njw4hghq2bwunqdi', '2026-12-29 12:23:49.655315+00', '2026-12-29 12:23:49.6557+00', '2026-12-29 12:24:09.6557+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/pnm7ehcxm2jhjxhq', '2026-12-29 12:23:49.655989+00', '2026-12-29 12:23:49.656331+00', '2026-12-29 12:24:09.656331+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/biecimf6ywmvowts', '2026-12-29 12:23:49.656585+00', '2026-12-29 12:23:49.656944+00', '2026-12-29 12:24:09.656944+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/wgtamix3cyubykkw', '2026-12-29 12:23:49.657222+00', '2026-12-29 12:23:49.657575+00', '2026-12-29 12:24:09.657575+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/g3v43hxaomf52upz', '2026-12-29 12:23:49.659218+00', '2026-12-29 12:23:49.66119+00', '2026-12-29 12:24:19.659218+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/pqd4vahi2fzjnd4x', '2026-12-29 12:23:49.669731+00', '2026-12-29 12:23:49.669731+00', '2026-12-29 12:23:50.469731+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798547029621151, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
