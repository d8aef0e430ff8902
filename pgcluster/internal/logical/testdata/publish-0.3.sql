-- The objects that release 0.3 creates in each database of the new version.
CREATE SCHEMA xpd_upgrade_back;
CREATE TABLE xpd_upgrade_back.mark (one boolean PRIMARY KEY DEFAULT true, n bigint NOT NULL);
INSERT INTO xpd_upgrade_back.mark VALUES (true, 0);
CREATE TABLE xpd_upgrade_back.muted (head text NOT NULL, mode text NOT NULL, tail text NOT NULL);
CREATE TABLE xpd_upgrade_back.baseline (name text NOT NULL, hash bytea NOT NULL);
CREATE TABLE xpd_upgrade_back.origin AS SELECT pg_snapshot_xmin(pg_current_snapshot()) AS since, false AS has_slot, ((SELECT concat_ws(' ', count(*), sum(xmin::text::bigint)) FROM pg_largeobject)
	|| (SELECT concat_ws(' ', '', count(*), sum(xmin::text::bigint)) FROM pg_largeobject_metadata)) AS large_objects;
CREATE TABLE xpd_upgrade_back.streamed (rel oid PRIMARY KEY, shape text);
CREATE TABLE xpd_upgrade_back.refreshed (rel oid NOT NULL, at timestamptz NOT NULL DEFAULT clock_timestamp());
CREATE PUBLICATION xpd_upgrade_back FOR TABLE xpd_upgrade_back.mark;

CREATE FUNCTION xpd_upgrade_back.shape(rel oid) RETURNS text LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT concat_ws(' ', c.oid::regclass, c.relreplident, (SELECT indkey FROM pg_index WHERE indexrelid = pg_get_replica_identity_index(c.oid)), (
	SELECT string_agg(concat_ws(' ', attnum, attname, atttypid, atttypmod, attcollation, attnotnull, attgenerated,
		(SELECT string_agg(enumlabel, ',' ORDER BY oid) FROM pg_enum WHERE enumtypid = atttypid)), ',' ORDER BY attnum)
	FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped), (
	SELECT string_agg(oid::text, ',' ORDER BY oid) FROM pg_constraint WHERE conrelid = c.oid AND contype IN ('c', 'x')), (
	SELECT string_agg(indkey::text, ',' ORDER BY indkey::text) FROM pg_index WHERE indrelid = c.oid AND indisunique AND indisvalid
		AND indexrelid::regclass::text !~ '_cc(new|old)\d*"?$'))
FROM pg_class c WHERE c.oid = rel
$$;

CREATE FUNCTION xpd_upgrade_back.review() RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	changed oid;
BEGIN
	FOR changed IN DELETE FROM xpd_upgrade_back.streamed WHERE shape IS DISTINCT FROM xpd_upgrade_back.shape(rel) RETURNING rel LOOP
		IF EXISTS (SELECT FROM pg_publication_rel r JOIN pg_publication p ON p.oid = prpubid WHERE pubname = 'xpd_upgrade_back' AND prrelid = changed) THEN
			EXECUTE format('ALTER PUBLICATION xpd_upgrade_back DROP TABLE ONLY %s', changed::regclass);
		END IF;
	END LOOP;
END
$$;

CREATE FUNCTION xpd_upgrade_back.watch() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF tg_event = 'table_rewrite' THEN
		UPDATE xpd_upgrade_back.streamed SET shape = 'rewritten' WHERE rel = pg_event_trigger_table_rewrite_oid();
	ELSIF tg_tag = 'REFRESH MATERIALIZED VIEW' THEN
		INSERT INTO xpd_upgrade_back.refreshed SELECT objid FROM pg_event_trigger_ddl_commands();
	ELSIF tg_tag ~ '^(ALTER|DROP) ' AND tg_tag !~ 'PUBLICATION|SUBSCRIPTION' THEN
		PERFORM xpd_upgrade_back.review();
	END IF;
END
$$;

DO $$
DECLARE
	rel regclass;
BEGIN
	FOR rel IN SELECT c.oid FROM pg_class c WHERE c.relkind = 'r' AND c.relpersistence <> 't' AND c.oid >= 16384
	AND c.relnamespace::regnamespace::text !~ '^(xpd_upgrade_|information_schema$)' AND (c.relpersistence = 'p' AND (pg_get_replica_identity_index(c.oid) IS NOT NULL
	OR c.relreplident = 'f' AND EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND indimmediate))) LOOP
		EXECUTE format('ALTER PUBLICATION xpd_upgrade_back ADD TABLE ONLY %s', rel);
		INSERT INTO xpd_upgrade_back.streamed VALUES (rel, xpd_upgrade_back.shape(rel));
	END LOOP;
END
$$;
CREATE EVENT TRIGGER xpd_upgrade_back_ddl ON ddl_command_end EXECUTE FUNCTION xpd_upgrade_back.watch();
CREATE EVENT TRIGGER xpd_upgrade_back_rewrite ON table_rewrite EXECUTE FUNCTION xpd_upgrade_back.watch();
ALTER EVENT TRIGGER xpd_upgrade_back_ddl ENABLE ALWAYS;
ALTER EVENT TRIGGER xpd_upgrade_back_rewrite ENABLE ALWAYS;
