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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/373xhftam45ezfwi', '2026-12-31 09:43:27.267011+00', '2026-12-31 09:43:27.273662+00', '2026-12-31 09:43:47.273662+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/ojzqcn4gtayxv7cx', '2026-12-31 09:43:27.274998+00', '2026-12-31 09:43:27.275652+00', '2026-12-31 09:43:47.275652+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/ke7xo54fg2htjfz2', '2026-12-31 09:43:27.276202+00', '2026-12-31 09:43:27.276802+00', '2026-12-31 09:43:47.276802+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/g5k4vxg4xde5r2ga', '2026-12-31 09:43:27.277254+00', '2026-12-31 09:43:27.27785+00', '2026-12-31 09:43:47.27785+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/iszr4eoykb53pkxg', '2026-12-31 09:43:27.278449+00', '2026-12-31 09:43:27.279297+00', '2026-12-31 09:43:47.279297+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/eixxdvcatgacd3vs', '2026-12-31 09:43:27.279721+00', '2026-12-31 09:43:27.280321+00', '2026-12-31 09:43:47.280321+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/5233ypjfiza2sqph', '2026-12-31 09:43:27.280734+00', '2026-12-31 09:43:27.281272+00', '2026-12-31 09:43:47.281272+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/ppl7jzhdbs6sfont', '2026-12-31 09:43:27.281737+00', '2026-12-31 09:43:27.282269+00', '2026-12-31 09:43:47.282269+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/qpxflwudjzrztoon', '2026-12-31 09:43:27.283898+00', '2026-12-31 09:43:27.289044+00', '2026-12-31 09:43:57.283898+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/27xenbsabgdbmu44', '2026-12-31 09:43:27.301256+00', '2026-12-31 09:43:27.301256+00', '2026-12-31 09:43:28.101256+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798710207250065, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
