-- An untidy application. All values are constant, so two databases that run this script are equal.
CREATE EXTENSION citext;
CREATE TABLE audit (what text);
CREATE TABLE balance (cents int);
INSERT INTO balance VALUES (100);

-- These functions name other objects without a schema.
CREATE FUNCTION minimum() RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 0';
CREATE FUNCTION is_valid(n int) RETURNS boolean LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN n > minimum(); END';
CREATE FUNCTION is_large(n int) RETURNS boolean LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN n > minimum() + 5; END';
DO $$ BEGIN -- From version 17 on, indexes and materialized views ignore the session's search path.
	IF current_setting('server_version_num')::int >= 170000 THEN
		ALTER FUNCTION is_large SET search_path = public;
	END IF;
END $$;
CREATE FUNCTION book() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	UPDATE balance SET cents = balance.cents + NEW.cents;
	NEW.written = clock_timestamp();
	RETURN NEW;
END $$;
CREATE FUNCTION log_change() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (TG_NAME); RETURN NULL; END';

CREATE TABLE customers (email citext PRIMARY KEY, name text, referrer citext REFERENCES customers);
INSERT INTO customers VALUES ('ann@example.com', 'Ann', 'BOB@example.com'), ('bob@example.com', 'Bob', 'ann@example.com'), ('cy@example.com', 'Cy', NULL);

CREATE TABLE payments (
	id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	gone int,
	customer citext REFERENCES customers ON DELETE CASCADE,
	cents int CHECK (is_valid(cents)),
	doubled int GENERATED ALWAYS AS (cents * 2) STORED,
	written timestamptz,
	details json,
	ratio float8
);
ALTER TABLE payments DROP COLUMN gone;
INSERT INTO payments (customer, cents, written, details, ratio)
SELECT CASE WHEN i > 8 THEN 'cy@example.com' ELSE 'Ann@example.com' END, 10, '2026-03-04 05:06:07.123456Z', '{"a":  1}', 1 / 3.0 FROM generate_series(1, 10) i;
CREATE INDEX ON payments (is_large(cents));
CREATE TRIGGER book BEFORE INSERT ON payments FOR EACH ROW EXECUTE FUNCTION book();
COMMENT ON TABLE payments IS 'It''s money';
GRANT SELECT, UPDATE (cents) ON payments TO pg_monitor;
ALTER TABLE payments ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY small ON payments USING (cents < 5);

CREATE TABLE refunds (payment int PRIMARY KEY REFERENCES payments);
INSERT INTO refunds VALUES (1);
CREATE VIEW large_payments AS SELECT id FROM payments WHERE cents > 5;
CREATE MATERIALIZED VIEW totals AS SELECT count(*), is_large(max(id)) FROM large_payments;

CREATE TABLE orders (id serial, year int, customer citext REFERENCES customers, PRIMARY KEY (id, year)) PARTITION BY LIST (year);
CREATE TABLE orders_2025 PARTITION OF orders FOR VALUES IN (2025);
CREATE TABLE orders_2026 PARTITION OF orders FOR VALUES IN (2026) PARTITION BY HASH (id);
CREATE TABLE orders_2026_a PARTITION OF orders_2026 FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE orders_2026_b PARTITION OF orders_2026 FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE INDEX ON orders (customer);
INSERT INTO orders (year, customer) SELECT 2025 + i / 11, 'bob@example.com' FROM generate_series(1, 20) i;
CREATE TRIGGER always AFTER INSERT OR DELETE ON orders FOR EACH ROW EXECUTE FUNCTION log_change();
ALTER TABLE orders ENABLE ALWAYS TRIGGER always;

CREATE TABLE seats (id int PRIMARY KEY, place int UNIQUE DEFERRABLE INITIALLY DEFERRED, price numeric);
INSERT INTO seats VALUES (1, 1, 1.25), (2, 2, 2.50);
CREATE TRIGGER replica AFTER INSERT ON seats EXECUTE FUNCTION log_change();
CREATE RULE swallow AS ON INSERT TO seats DO INSTEAD NOTHING;
ALTER TABLE seats ENABLE REPLICA TRIGGER replica, ENABLE REPLICA RULE swallow;

CREATE TABLE visits (path text, details json);
CREATE TABLE old_visits (year int) INHERITS (visits);
INSERT INTO visits VALUES ('/', '{}'), ('/', '{}'), ('/', '{}'), (E'\\.\n\t', NULL);
INSERT INTO old_visits VALUES ('/', '{}', 2020);

CREATE SCHEMA "Odd ""one""; --";
CREATE TABLE "Odd ""one""; --"."Größe.*, 'x'" ("select" serial PRIMARY KEY, "a ""b"" %s" text, s text, l text, t text);
INSERT INTO "Odd ""one""; --"."Größe.*, 'x'" VALUES (DEFAULT, 'ä', 's', 'l', 't'), (DEFAULT, '', NULL, NULL, NULL);

SET client_min_messages = error; -- The test server's wal_level is too low for subscribers.
CREATE PUBLICATION money FOR TABLE payments (id, cents) WHERE (id > 0);
CREATE TABLE schema_changes (tag text);
CREATE FUNCTION log_ddl() RETURNS event_trigger LANGUAGE plpgsql AS $$
BEGIN
	IF current_setting('application_name') = 'pgctl-restore' THEN
		INSERT INTO public.schema_changes VALUES (tg_tag);
	END IF;
END $$;
CREATE EVENT TRIGGER log_ddl ON ddl_command_end EXECUTE FUNCTION log_ddl();
ALTER EVENT TRIGGER log_ddl ENABLE ALWAYS;
