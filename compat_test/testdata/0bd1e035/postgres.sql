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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/iayzrfh43lrmmotr', '2027-01-03 00:01:13.481264+00', '2027-01-03 00:01:13.483948+00', '2027-01-03 00:01:33.483948+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/i4warqmbm2eqa3ve', '2027-01-03 00:01:13.485217+00', '2027-01-03 00:01:13.485769+00', '2027-01-03 00:01:33.485769+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/a5bb6ouwhjguf5jf', '2027-01-03 00:01:13.486149+00', '2027-01-03 00:01:13.486594+00', '2027-01-03 00:01:33.486594+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/s4epaqudxs4n4tes', '2027-01-03 00:01:13.486953+00', '2027-01-03 00:01:13.487374+00', '2027-01-03 00:01:33.487374+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/hilh6b74rmt7oan4', '2027-01-03 00:01:13.487755+00', '2027-01-03 00:01:13.488169+00', '2027-01-03 00:01:33.488169+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/rsh2lwhlgroukmqg', '2027-01-03 00:01:13.488561+00', '2027-01-03 00:01:13.488981+00', '2027-01-03 00:01:33.488981+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/6dri2ck66qa4rkvz', '2027-01-03 00:01:13.489329+00', '2027-01-03 00:01:13.48977+00', '2027-01-03 00:01:33.48977+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/dganodmrohnmx2ev', '2027-01-03 00:01:13.490136+00', '2027-01-03 00:01:13.490575+00', '2027-01-03 00:01:33.490575+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/2xgeaxy4d46vhx4h', '2027-01-03 00:01:13.491885+00', '2027-01-03 00:01:13.494039+00', '2027-01-03 00:01:43.491885+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/azaxs5osuj4qch5j', '2027-01-03 00:01:13.499665+00', '2027-01-03 00:01:13.499665+00', '2027-01-03 00:01:14.299665+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798934473472194, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
