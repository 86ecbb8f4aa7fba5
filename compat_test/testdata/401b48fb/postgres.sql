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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/6uagvdedmezwbpt3', '2027-01-03 06:10:54.304832+00', '2027-01-03 06:10:54.308869+00', '2027-01-03 06:11:14.308869+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/uoyhp7ztfhubipxd', '2027-01-03 06:10:54.309866+00', '2027-01-03 06:10:54.310345+00', '2027-01-03 06:11:14.310345+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/2jslbg3ejr3qbi4g', '2027-01-03 06:10:54.310686+00', '2027-01-03 06:10:54.311083+00', '2027-01-03 06:11:14.311083+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/lsyfxahuvlivu4fg', '2027-01-03 06:10:54.311408+00', '2027-01-03 06:10:54.311797+00', '2027-01-03 06:11:14.311797+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/g7xv65yc6eoljewu', '2027-01-03 06:10:54.314717+00', '2027-01-03 06:10:54.315162+00', '2027-01-03 06:11:14.315162+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/nq63mxqrqty6y7lp', '2027-01-03 06:10:54.315524+00', '2027-01-03 06:10:54.315901+00', '2027-01-03 06:11:14.315901+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/u2ycjnmsh4ne67mj', '2027-01-03 06:10:54.316201+00', '2027-01-03 06:10:54.316602+00', '2027-01-03 06:11:14.316602+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/qcbez352y5zfckr4', '2027-01-03 06:10:54.318548+00', '2027-01-03 06:10:54.320667+00', '2027-01-03 06:11:14.320667+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/ixomaq74evs3nlyf', '2027-01-03 06:10:54.321884+00', '2027-01-03 06:10:54.323929+00', '2027-01-03 06:11:24.321884+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/bktqapwbmxv4w7yd', '2027-01-03 06:10:54.333227+00', '2027-01-03 06:10:54.333227+00', '2027-01-03 06:10:55.133227+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798956654286596, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
