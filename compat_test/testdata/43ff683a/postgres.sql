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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/i73guivv34rfjiqh', '2026-12-30 13:45:38.916381+00', '2026-12-30 13:45:38.919499+00', '2026-12-30 13:45:58.919499+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/363ohu7ql5y254hh', '2026-12-30 13:45:38.920434+00', '2026-12-30 13:45:38.920944+00', '2026-12-30 13:45:58.920944+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/yarsnqz3ylqbic74', '2026-12-30 13:45:38.922218+00', '2026-12-30 13:45:38.92266+00', '2026-12-30 13:45:58.92266+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/li6qawaqrcanmwkz', '2026-12-30 13:45:38.923002+00', '2026-12-30 13:45:38.923376+00', '2026-12-30 13:45:58.923376+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/sz4nx6zbtk3d7wp7', '2026-12-30 13:45:38.923644+00', '2026-12-30 13:45:38.923973+00', '2026-12-30 13:45:58.923973+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/43yzo5jqc4vzpp24', '2026-12-30 13:45:38.924315+00', '2026-12-30 13:45:38.924607+00', '2026-12-30 13:45:58.924607+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/uutlthdybpsa2nix', '2026-12-30 13:45:38.927731+00', '2026-12-30 13:45:38.928288+00', '2026-12-30 13:45:58.928288+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/bhlfpmr5svjyturt', '2026-12-30 13:45:38.928594+00', '2026-12-30 13:45:38.928988+00', '2026-12-30 13:45:58.928988+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/cyd4jpfmsmsa3u6k', '2026-12-30 13:45:38.930027+00', '2026-12-30 13:45:38.931776+00', '2026-12-30 13:46:08.930027+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/pfevt3wnmv6pfimc', '2026-12-30 13:45:38.939337+00', '2026-12-30 13:45:38.939337+00', '2026-12-30 13:45:39.739337+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798638338904241, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
