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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/hqrm2xmitpdxp6ck', '2027-01-01 22:25:28.171477+00', '2027-01-01 22:25:28.177817+00', '2027-01-01 22:25:48.177817+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/hxjmj5dckv2g2npf', '2027-01-01 22:25:28.185625+00', '2027-01-01 22:25:28.186713+00', '2027-01-01 22:25:48.186713+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/r67na2xloyaisqrg', '2027-01-01 22:25:28.18714+00', '2027-01-01 22:25:28.1918+00', '2027-01-01 22:25:48.1918+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/7dptspswj2ibjykd', '2027-01-01 22:25:28.195342+00', '2027-01-01 22:25:28.200675+00', '2027-01-01 22:25:48.200675+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/wtgdzglvkblt4oen', '2027-01-01 22:25:28.20174+00', '2027-01-01 22:25:28.207745+00', '2027-01-01 22:25:48.207745+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/lqdeujzmjhxy5dtc', '2027-01-01 22:25:28.211354+00', '2027-01-01 22:25:28.215777+00', '2027-01-01 22:25:48.215777+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/vno6fycwu4zbt3an', '2027-01-01 22:25:28.216355+00', '2027-01-01 22:25:28.216921+00', '2027-01-01 22:25:48.216921+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/4zsoyv6xl25l55gh', '2027-01-01 22:25:28.219488+00', '2027-01-01 22:25:28.222437+00', '2027-01-01 22:25:48.222437+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/cllc4oxsrkmwufol', '2027-01-01 22:25:28.223862+00', '2027-01-01 22:25:28.226111+00', '2027-01-01 22:25:58.223862+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/dygvpojwsuzcrqlz', '2027-01-01 22:25:28.233057+00', '2027-01-01 22:25:28.233057+00', '2027-01-01 22:25:29.033057+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798842328138357, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
