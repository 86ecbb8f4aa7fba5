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
INSERT INTO released.leases VALUES ('nightly', 'web1:4711/3agbfu5ezqrkrwlz', '2027-01-03 15:50:11.517427+00', '2027-01-03 15:50:11.519145+00', '2027-01-03 15:50:31.519145+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('settle/42', 'web1:4711/p27sbtc6slit7lhn', '2027-01-03 15:50:11.52012+00', '2027-01-03 15:50:11.520389+00', '2027-01-03 15:50:31.520389+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('it''s "quoted" 100%_', 'web1:4711/mtq64syqukexxeyz', '2027-01-03 15:50:11.520619+00', '2027-01-03 15:50:11.520872+00', '2027-01-03 15:50:31.520872+00', 'a note: é, 🙂');
INSERT INTO released.leases VALUES ('Größe/日本語/🔒', 'web1:4711/gdwfxtzj34tknuaf', '2027-01-03 15:50:11.521092+00', '2027-01-03 15:50:11.521331+00', '2027-01-03 15:50:31.521331+00', NULL);
INSERT INTO released.leases VALUES ('nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn', 'web1:4711/lbzbte6oguyi566d', '2027-01-03 15:50:11.521552+00', '2027-01-03 15:50:11.521866+00', '2027-01-03 15:50:31.521866+00', NULL);
INSERT INTO released.leases VALUES ('exports', 'web1:4711/agvnueqnr32ekqco', '2027-01-03 15:50:11.522075+00', '2027-01-03 15:50:11.522301+00', '2027-01-03 15:50:31.522301+00', NULL);
INSERT INTO released.leases VALUES ('exports (2)', 'web1:4711/gxgsc5gmmfh2emrq', '2027-01-03 15:50:11.522508+00', '2027-01-03 15:50:11.522783+00', '2027-01-03 15:50:31.522783+00', NULL);
INSERT INTO released.leases VALUES ('broken job', 'broken/web1:4711/q4lamwm4aqqj7c7o', '2027-01-03 15:50:11.522978+00', '2027-01-03 15:50:11.523215+00', '2027-01-03 15:50:31.523215+00', NULL);
INSERT INTO released.leases VALUES ('finished job', 'done/web1:4711/424x5pgcpvrsw7ix', '2027-01-03 15:50:11.523907+00', '2027-01-03 15:50:11.526173+00', '2027-01-03 15:50:41.523907+00', NULL);
INSERT INTO released.leases VALUES ('leasehold/next/settle/42', 'web2:4712/qhxpusrzwdks5i4i', '2027-01-03 15:50:11.529945+00', '2027-01-03 15:50:11.529945+00', '2027-01-03 15:50:12.329945+00', NULL);
SELECT pg_catalog.setval('released.leases_token', 1798991411506774, true);
ALTER TABLE ONLY released.leases
    ADD CONSTRAINT leases_pkey PRIMARY KEY (name);
