CREATE SCHEMA "My ""Shop""";
SET search_path = "My ""Shop""";
CREATE EXTENSION pg_stat_statements VERSION '1.9';
CREATE COLLATION "Old Order" (provider = icu, locale = 'en');
UPDATE pg_collation SET collversion = '1' WHERE collname = 'Old Order';

-- Indexes of 10 MB, of texts that are just too short to be compressed.
CREATE TABLE "user" (id serial PRIMARY KEY, "Full Name" text COLLATE "Old Order", note text, "order" int);
INSERT INTO "user" ("Full Name", note, "order")
SELECT n, n, i FROM (SELECT i, repeat(md5(i::text), 15) AS n FROM generate_series(1, 22000) i) x;
CREATE INDEX "Unused Index" ON "user" ("Full Name");
CREATE INDEX "used on the standby" ON "user" (note);
CREATE INDEX "Short" ON "user" ("order") WITH (fillfactor = 10);
CREATE INDEX "Longer" ON "user" ("order", id);
SELECT setval('user_id_seq', 2000000000);

CREATE TABLE "Child" (parent int REFERENCES "user", note text);
INSERT INTO "Child" SELECT i, CASE WHEN i % 2 = 0 THEN note END FROM "user", generate_series(1, 2) i;
CREATE INDEX "Mostly Null" ON "Child" (note);
SET enable_seqscan = off;
SELECT FROM "Child" WHERE note = 'x';
RESET enable_seqscan;
UPDATE "Child" SET note = NULL WHERE ctid IN (SELECT ctid FROM "Child" WHERE note IS NOT NULL LIMIT 2000);
DELETE FROM "user" WHERE id = 21999;

CREATE TABLE "Dirty" (a int, b text) WITH (autovacuum_vacuum_threshold = 100);
INSERT INTO "Dirty" SELECT i, repeat('x', 400) FROM generate_series(1, 12000) i;
ALTER TABLE "Child" SET (autovacuum_enabled = off);
ANALYZE;
CREATE INDEX ON "Dirty" (a);
UPDATE "Dirty" SET a = -a;
