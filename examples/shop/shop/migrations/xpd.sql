-- Printed by xpd sql. This statement creates or updates the schema xpd, with the functions of SQL tracking.
DO $xpd$ BEGIN

IF EXISTS (SELECT FROM pg_catalog.pg_namespace WHERE nspname = 'xpd' AND pg_catalog.pg_get_userbyid(nspowner) = 'xpd_tracking') THEN
	RAISE NOTICE 'pgctl apply manages the schema xpd in this database, so the schema is unchanged';
	RETURN;
ELSIF pg_catalog.to_regnamespace('xpd') IS NULL THEN
	CREATE SCHEMA xpd;
ELSIF pg_catalog.to_regprocedure('xpd.enqueue(text,jsonb,text)') IS NULL AND EXISTS (
	SELECT FROM pg_catalog.pg_depend WHERE refclassid = 'pg_catalog.pg_namespace'::regclass AND refobjid = pg_catalog.to_regnamespace('xpd') AND deptype = 'n'
) THEN
	RAISE duplicate_schema USING MESSAGE = 'SQL tracking needs the schema xpd, but the database has another schema of that name: rename or drop that schema';
END IF;

-- The objects of the schema xpd in an application's database. Applications' functions and views depend on these functions,
-- so a released function keeps its signature. The text has no percent sign, which some drivers take for a placeholder.

-- Each key starts with the caller's transaction ID, so a caller never waits for another transaction. Vacuum must not
-- truncate the tables, because that takes an exclusive lock.
CREATE SEQUENCE IF NOT EXISTS xpd.queue_seq;
CREATE TABLE IF NOT EXISTS xpd.queue (
	xact bigint NOT NULL,
	seq bigint NOT NULL,
	queued_at timestamptz NOT NULL,
	queued_in text NOT NULL, -- the database's name at the time of the call
	kind text NOT NULL,
	data json NOT NULL,
	PRIMARY KEY (xact, seq)
) WITH (vacuum_truncate = false, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000);

CREATE TABLE IF NOT EXISTS xpd.rejected (
	rejected_at timestamptz NOT NULL,
	seq bigint NOT NULL,
	kind text NOT NULL,
	reason text NOT NULL,
	data jsonb NOT NULL,
	PRIMARY KEY (rejected_at, seq)
) WITH (vacuum_truncate = false);

-- enqueue is the only function with the owner's rights. Its arguments must stay of built-in types, because converting a
-- value of another type can run a cast that the caller has written.
CREATE OR REPLACE FUNCTION xpd.enqueue(kind text, data jsonb, problem text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF problem IS NULL THEN
		INSERT INTO xpd.queue
		VALUES (pg_current_xact_id()::text::bigint, nextval('xpd.queue_seq'), clock_timestamp(), current_database(), kind, data::json);
	ELSE
		INSERT INTO xpd.rejected VALUES (clock_timestamp(), nextval('xpd.queue_seq'), kind, problem, data);
	END IF;
END $$;

-- minor_units never rounds. An amount with a fraction of a minor unit keeps the fraction, and track then refuses it.
-- Without a currency the result is null, because any factor would be a guess.
CREATE OR REPLACE FUNCTION xpd.minor_units(amount numeric, currency text) RETURNS numeric
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
SELECT pg_catalog.trim_scale(amount * CASE
	WHEN pg_catalog.upper(currency COLLATE pg_catalog."C")
		IN ('BIF', 'CLP', 'DJF', 'GNF', 'ISK', 'JPY', 'KMF', 'KRW', 'PYG', 'RWF', 'UGX', 'VND', 'VUV', 'XAF', 'XOF', 'XPF') THEN 1
	WHEN pg_catalog.upper(currency COLLATE pg_catalog."C") IN ('BHD', 'IQD', 'JOD', 'KWD', 'LYD', 'OMR', 'TND') THEN 1000
	WHEN currency IS NOT NULL THEN 100 END)
$$;

-- The checks use the collation C, because the arguments can come from columns with any collation. An amount such as
-- 20.00 is refused although it is a whole number, because it is probably in major units.
CREATE OR REPLACE FUNCTION xpd.track(
	type text DEFAULT NULL, unit_type text DEFAULT NULL, unit_id anycompatible DEFAULT NULL::text,
	order_id text DEFAULT NULL, items_total numeric DEFAULT NULL, currency text DEFAULT NULL, discounts numeric DEFAULT NULL,
	value double precision DEFAULT NULL, properties jsonb DEFAULT NULL, occurred_at timestamptz DEFAULT NULL,
	created_at timestamptz DEFAULT NULL, id uuid DEFAULT NULL, on_invalid text DEFAULT 'error'
) RETURNS uuid LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET extra_float_digits = 1 AS $$
DECLARE
	unit text COLLATE "C" := unit_id::text;
	called_at timestamptz := clock_timestamp();
	problem text COLLATE "C" := CASE
		WHEN (type COLLATE "C" ~ '^[a-z0-9_-]+$' AND length(type) <= 64) IS NOT TRUE THEN 'type: must be 1 to 64 characters from a-z, 0-9, _ and -'
		WHEN (unit_type COLLATE "C" ~ '^[a-z0-9_-]+$') IS NOT TRUE THEN 'unit_type: must be a name such as user, from a-z, 0-9, _ and -'
		WHEN unit IS NULL OR unit = '' THEN 'unit_id: is required, but is null or empty'
		WHEN octet_length(unit) > 256 THEN 'unit_id: must be at most 256 bytes long'
		WHEN jsonb_typeof(properties) NOT IN ('object', 'null') THEN 'properties: must be a JSON object'
		WHEN occurred_at > called_at + interval '5 minutes' THEN 'occurred_at: is more than 5 minutes in the future'
	END;
BEGIN
	IF problem IS NULL AND type COLLATE "C" = 'purchase' THEN
		currency := upper(currency COLLATE "C");
		problem := CASE
			WHEN (currency COLLATE "C" ~ '^[A-Z][A-Z][A-Z]$') IS NOT TRUE THEN 'currency: must be an ISO 4217 currency code, such as EUR'
			WHEN items_total IS NULL THEN 'items_total: is required in a purchase'
			WHEN scale(items_total) IS DISTINCT FROM 0 THEN
				'items_total: must be in minor units, such as cents, without decimal places: convert the amount with xpd.minor_units(amount, currency)'
			WHEN discounts IS NOT NULL AND scale(discounts) IS DISTINCT FROM 0 THEN
				'discounts: must be in minor units, such as cents, without decimal places: convert the amount with xpd.minor_units(amount, currency)'
		END;
	ELSIF problem IS NULL AND num_nonnulls(order_id, items_total, currency, discounts) > 0 THEN
		problem := 'type: must be purchase in an event with order_id, items_total, currency or discounts';
	END IF;
	IF on_invalid COLLATE "C" IS DISTINCT FROM 'reject' THEN
		IF on_invalid COLLATE "C" IS DISTINCT FROM 'error' THEN
			RAISE invalid_parameter_value USING MESSAGE = 'xpd.track: on_invalid: must be error or reject';
		ELSIF problem IS NOT NULL THEN
			RAISE invalid_parameter_value USING MESSAGE = 'xpd.track: ' || problem,
				DETAIL = concat('The call has type ', quote_nullable(type), ', items_total ', quote_nullable(items_total), ' and currency ', quote_nullable(currency), '.'),
				HINT = 'With on_invalid => ''reject'', an invalid event goes to xpd.rejected and the transaction continues.';
		END IF;
	END IF;
	IF id IS NULL THEN -- A UUID of version 7: the time in milliseconds, the version, and random bits.
		id := lpad(to_hex((date_part('epoch', called_at) * 1000)::bigint), 12, '0') || '7' || substr(gen_random_uuid()::text, 16);
	END IF;
	PERFORM xpd.enqueue('event', jsonb_strip_nulls(jsonb_build_object(
		'id', id, 'type', type, 'unit', jsonb_build_object('type', unit_type, 'id', unit), 'order_id', order_id,
		'items_total', items_total, 'currency', currency, 'discounts', discounts, 'value', value, 'properties', properties,
		'occurred_at', occurred_at, 'created_at', coalesce(created_at, called_at))), problem);
	RETURN CASE WHEN problem IS NULL THEN id END;
END $$;

-- This overload takes an order_id of any type. A single function cannot, because anyelement refuses a string literal.
-- PostgreSQL prefers text to bpchar, and so chooses the function above whenever both functions match.
CREATE OR REPLACE FUNCTION xpd.track(
	type bpchar DEFAULT NULL, unit_type bpchar DEFAULT NULL, unit_id anycompatible DEFAULT NULL::text,
	order_id anyelement DEFAULT NULL::text, items_total numeric DEFAULT NULL, currency text DEFAULT NULL, discounts numeric DEFAULT NULL,
	value double precision DEFAULT NULL, properties jsonb DEFAULT NULL, occurred_at timestamptz DEFAULT NULL,
	created_at timestamptz DEFAULT NULL, id uuid DEFAULT NULL, on_invalid text DEFAULT 'error'
) RETURNS uuid LANGUAGE sql AS $$
SELECT xpd.track(type::pg_catalog.text, unit_type::pg_catalog.text, unit_id, order_id::pg_catalog.text,
	items_total, currency, discounts, value, properties, occurred_at, created_at, id, on_invalid)
$$;

-- order_version describes a row of a table of orders for track_order. The planner inlines this function. A cancelled order
-- has the total 0, so changes of its amounts are not changes of the version.
CREATE OR REPLACE FUNCTION xpd.order_version(
	order_id text, unit_id anycompatible, created_at timestamptz, items_total numeric, currency text,
	is_cancelled boolean DEFAULT false, discounts numeric DEFAULT NULL, properties jsonb DEFAULT NULL
) RETURNS jsonb LANGUAGE sql STABLE AS $$
SELECT pg_catalog.jsonb_build_object(
	'order_id', order_id, 'unit_id', unit_id::pg_catalog.text, 'occurred_at', created_at,
	'items_total', CASE WHEN is_cancelled THEN 0 ELSE items_total END, 'discounts', CASE WHEN is_cancelled THEN NULL ELSE discounts END,
	'currency', pg_catalog.upper(currency COLLATE pg_catalog."C"), 'properties', properties)
$$;

-- This overload takes an order_id of any type that is not a string.
CREATE OR REPLACE FUNCTION xpd.order_version(
	order_id anyelement, unit_id anycompatible, created_at timestamptz, items_total numeric, currency text,
	is_cancelled boolean DEFAULT false, discounts numeric DEFAULT NULL, properties jsonb DEFAULT NULL
) RETURNS jsonb LANGUAGE sql STABLE AS $$
SELECT xpd.order_version(order_id::pg_catalog.text, unit_id, created_at, items_total, currency, is_cancelled, discounts, properties)
$$;

-- track_order queues the new version of an order if reports would differ. In a trigger, all fields of OLD are null for an
-- INSERT, and all fields of NEW are null for a DELETE. An old_version that is itself null is unknown, so the new version
-- is always queued. Invalid input never fails the caller's statement.
CREATE OR REPLACE FUNCTION xpd.track_order(unit_type text, old_version jsonb, new_version jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	-- Without a currency, minor_units returns null for any amount.
	had_total boolean := coalesce(old_version ->> 'items_total' <> '0', old_version ->> 'currency' IS NULL AND old_version ->> 'occurred_at' IS NOT NULL);
	has_total boolean := coalesce(new_version ->> 'items_total' <> '0', new_version ->> 'currency' IS NULL AND new_version ->> 'occurred_at' IS NOT NULL);
	old_unit text := old_version ->> 'unit_id';
	unit text := coalesce(new_version ->> 'unit_id', old_unit); -- An order whose buyer is deleted stays with that buyer.
	properties jsonb;
BEGIN
	IF had_total THEN
		IF old_version -> 'order_id' IS DISTINCT FROM new_version -> 'order_id' AND has_total THEN
			PERFORM xpd.track_order(unit_type, old_version, NULL);
			PERFORM xpd.track_order(unit_type, new_version || '{"items_total": 0}', new_version);
			RETURN;
		ELSIF NOT has_total THEN
			new_version := old_version - 'discounts' || '{"items_total": 0}';
		ELSIF unit IS NOT DISTINCT FROM old_unit AND old_version - 'unit_id' = new_version - 'unit_id' THEN
			RETURN;
		END IF;
	ELSIF NOT has_total THEN
		-- A cancelled order follows its buyer too. Otherwise the earlier buyer's erasure would anonymize the order.
		IF new_version IS NULL OR old_version IS NOT NULL AND (unit <> old_unit AND new_version ->> 'occurred_at' IS NOT NULL) IS NOT TRUE THEN
			RETURN;
		END IF;
		new_version := new_version || '{"items_total": 0}';
	END IF;
	-- The old version travels among the properties, where a node of an earlier release ignores it. Without a buyer, that version did not count.
	properties := coalesce(nullif(new_version -> 'properties', 'null'), '{}');
	IF old_version IS NOT NULL AND jsonb_typeof(properties) = 'object' THEN
		properties := properties || jsonb_build_object('(previous)', old_version - CASE WHEN old_unit IS NULL THEN 'items_total' ELSE '' END - 'unit_id');
	END IF;
	PERFORM xpd.enqueue('order', jsonb_strip_nulls(new_version - 'unit_id' || jsonb_build_object('properties', properties,
		'id', gen_random_uuid(), 'type', 'purchase', 'unit', jsonb_build_object('type', unit_type, 'id', unit),
		'previous_unit_id', nullif(old_unit, unit), 'created_at', clock_timestamp())), CASE
		WHEN unit IS NULL OR unit = '' THEN 'unit_id: is required, but is null or empty'
		WHEN new_version ->> 'occurred_at' IS NULL THEN 'created_at: is required in an order, but is null'
		WHEN new_version ->> 'currency' IS NULL THEN 'currency: is required, but is null'
		WHEN strpos(new_version ->> 'items_total', '.') > 0 OR strpos(new_version ->> 'discounts', '.') > 0 THEN
			'items_total, discounts: must be in minor units, such as cents, without decimal places: convert amounts with xpd.minor_units(amount, currency)'
	END);
END $$;

CREATE OR REPLACE FUNCTION xpd.expose(
	experiment text DEFAULT NULL, unit_type text DEFAULT NULL, unit_id anycompatible DEFAULT NULL::text,
	experiments text[] DEFAULT NULL, runs jsonb DEFAULT NULL, exposed_at timestamptz DEFAULT NULL, on_invalid text DEFAULT 'error'
) RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	unit text COLLATE "C" := unit_id::text;
	keys text[] COLLATE "C" := CASE WHEN experiment IS NULL THEN experiments ELSE ARRAY[experiment] END;
	problem text COLLATE "C" := CASE
		WHEN num_nonnulls(experiment, experiments) <> 1 THEN 'experiment: give either experiment or experiments'
		WHEN array_to_string(keys, ',', '?') !~ '^[a-z0-9_-]+(,[a-z0-9_-]+)*$' THEN 'experiment: must be a key from a-z, 0-9, _ and -'
		WHEN (unit_type COLLATE "C" ~ '^[a-z0-9_-]+$') IS NOT TRUE THEN 'unit_type: must be a name such as user, from a-z, 0-9, _ and -'
		WHEN unit IS NULL OR unit = '' THEN 'unit_id: is required, but is null or empty'
		WHEN octet_length(unit) > 256 THEN 'unit_id: must be at most 256 bytes long'
		WHEN exposed_at > clock_timestamp() + interval '5 minutes' THEN 'exposed_at: is more than 5 minutes in the future'
	END;
BEGIN
	IF on_invalid COLLATE "C" IS DISTINCT FROM 'reject' THEN
		IF on_invalid COLLATE "C" IS DISTINCT FROM 'error' THEN
			RAISE invalid_parameter_value USING MESSAGE = 'xpd.expose: on_invalid: must be error or reject';
		ELSIF problem IS NOT NULL THEN
			RAISE invalid_parameter_value USING MESSAGE = 'xpd.expose: ' || problem,
				HINT = 'With on_invalid => ''reject'', an invalid exposure goes to xpd.rejected and the transaction continues.';
		END IF;
	END IF;
	PERFORM xpd.enqueue('exposure', jsonb_strip_nulls(jsonb_build_object(
		'experiments', keys, 'unit', jsonb_build_object('type', unit_type, 'id', unit), 'runs', runs,
		'exposed_at', coalesce(exposed_at, clock_timestamp()))), problem);
END $$;

CREATE OR REPLACE FUNCTION xpd.alias(
	unit_type text, from_id text, to_id anycompatible, merged_at timestamptz DEFAULT NULL, on_invalid text DEFAULT 'error'
) RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	source text COLLATE "C" := from_id;
	target text COLLATE "C" := to_id::text;
	problem text COLLATE "C" := CASE
		WHEN (unit_type COLLATE "C" ~ '^[a-z0-9_-]+$') IS NOT TRUE THEN 'unit_type: must be a name such as user, from a-z, 0-9, _ and -'
		WHEN source IS NULL OR source = '' THEN 'from_id: is required, but is null or empty'
		WHEN octet_length(source) > 256 THEN 'from_id: must be at most 256 bytes long'
		WHEN target IS NULL OR target = '' THEN 'to_id: is required, but is null or empty'
		WHEN octet_length(target) > 256 THEN 'to_id: must be at most 256 bytes long'
		WHEN merged_at > clock_timestamp() + interval '5 minutes' THEN 'merged_at: is more than 5 minutes in the future'
	END;
BEGIN
	IF on_invalid COLLATE "C" IS DISTINCT FROM 'reject' THEN
		IF on_invalid COLLATE "C" IS DISTINCT FROM 'error' THEN
			RAISE invalid_parameter_value USING MESSAGE = 'xpd.alias: on_invalid: must be error or reject';
		ELSIF problem IS NOT NULL THEN
			RAISE invalid_parameter_value USING MESSAGE = 'xpd.alias: ' || problem,
				HINT = 'With on_invalid => ''reject'', an invalid merge goes to xpd.rejected and the transaction continues.';
		END IF;
	END IF;
	PERFORM xpd.enqueue('alias', jsonb_strip_nulls(jsonb_build_object(
		'from', jsonb_build_object('type', unit_type, 'id', source), 'to', jsonb_build_object('type', unit_type, 'id', target),
		'merged_at', coalesce(merged_at, clock_timestamp()))), problem);
END $$;

-- This overload takes a from_id of any type that is not a string.
CREATE OR REPLACE FUNCTION xpd.alias(
	unit_type text, from_id anyelement, to_id anycompatible, merged_at timestamptz DEFAULT NULL, on_invalid text DEFAULT 'error'
) RETURNS void LANGUAGE sql AS $$
SELECT xpd.alias(unit_type, from_id::pg_catalog.text, to_id, merged_at, on_invalid)
$$;

END $xpd$;
