package logical

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// tablesSQL is the tables that have rows of people's, as c.
const tablesSQL = `pg_class c WHERE c.relkind = 'r' AND c.relpersistence <> 't' AND c.oid >= 16384
	AND c.relnamespace::regnamespace::text !~ '^(` + SlotPrefix + `|information_schema$)'`

// streamsSQL is true of a table c whose changes PostgreSQL can look up by a key.
const streamsSQL = `(c.relpersistence = 'p' AND (pg_get_replica_identity_index(c.oid) IS NOT NULL
	OR c.relreplident = 'f' AND EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND indimmediate)))`

// UnstreamedSQL lists the tables of a database that would be copied while writes wait, with their bytes.
const UnstreamedSQL = `SELECT c.oid::regclass::text, pg_total_relation_size(c.oid) FROM ` + tablesSQL + ` AND NOT ` + streamsSQL + ` ORDER BY 2 DESC, 1`

// commonSQL is what both ends have.
const commonSQL = `
CREATE SCHEMA @@;
CREATE TABLE @@.mark (one boolean PRIMARY KEY DEFAULT true, n bigint NOT NULL);
INSERT INTO @@.mark VALUES (true, 0);
CREATE TABLE @@.muted (head text NOT NULL, mode text NOT NULL, tail text NOT NULL);
CREATE TABLE @@.baseline (name text NOT NULL, hash bytea NOT NULL);`

// publishSQL runs in one transaction. ALTER PUBLICATION's locks keep DDL on the tables out until the triggers watch.
const publishSQL = commonSQL + `
CREATE TABLE @@.origin AS SELECT pg_snapshot_xmin(pg_current_snapshot()) AS since, false AS has_slot, ` + largeObjectsSQL + ` AS large_objects;
CREATE TABLE @@.streamed (rel oid PRIMARY KEY, shape text);
CREATE TABLE @@.refreshed (rel oid NOT NULL, at timestamptz NOT NULL DEFAULT clock_timestamp());
CREATE PUBLICATION @@ FOR TABLE @@.mark;

CREATE FUNCTION @@.shape(rel oid) RETURNS text LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT concat_ws(' ', c.oid::regclass, c.relreplident, (SELECT indkey FROM pg_index WHERE indexrelid = pg_get_replica_identity_index(c.oid)), (
	SELECT string_agg(concat_ws(' ', attnum, attname, atttypid, atttypmod, attcollation, attnotnull, attgenerated,
		(SELECT string_agg(enumlabel, ',' ORDER BY oid) FROM pg_enum WHERE enumtypid = atttypid)), ',' ORDER BY attnum)
	FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped), (
	SELECT string_agg(oid::text, ',' ORDER BY oid) FROM pg_constraint WHERE conrelid = c.oid AND contype IN ('c', 'x')), (
	SELECT string_agg(indkey::text, ',' ORDER BY indkey::text) FROM pg_index WHERE indrelid = c.oid AND indisunique AND indisvalid
		AND indexrelid::regclass::text !~ '_cc(new|old)\d*"?$'))
FROM pg_class c WHERE c.oid = rel
$$;

CREATE FUNCTION @@.review() RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	changed oid;
BEGIN
	FOR changed IN DELETE FROM @@.streamed WHERE shape IS DISTINCT FROM @@.shape(rel) RETURNING rel LOOP
		IF EXISTS (SELECT FROM pg_publication_rel r JOIN pg_publication p ON p.oid = prpubid WHERE pubname = '@@' AND prrelid = changed) THEN
			EXECUTE format('ALTER PUBLICATION @@ DROP TABLE ONLY %s', changed::regclass);
		END IF;
	END LOOP;
END
$$;

CREATE FUNCTION @@.watch() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF tg_event = 'table_rewrite' THEN
		UPDATE @@.streamed SET shape = 'rewritten' WHERE rel = pg_event_trigger_table_rewrite_oid();
	ELSIF tg_tag = 'REFRESH MATERIALIZED VIEW' THEN
		INSERT INTO @@.refreshed SELECT objid FROM pg_event_trigger_ddl_commands();
	ELSIF tg_tag ~ '^(ALTER|DROP) ' AND tg_tag !~ 'PUBLICATION|SUBSCRIPTION' THEN
		PERFORM @@.review();
	END IF;
END
$$;

DO $$
DECLARE
	rel regclass;
BEGIN
	FOR rel IN SELECT c.oid FROM ` + tablesSQL + ` AND ` + streamsSQL + ` LOOP
		EXECUTE format('ALTER PUBLICATION @@ ADD TABLE ONLY %s', rel);
		INSERT INTO @@.streamed VALUES (rel, @@.shape(rel));
	END LOOP;
END
$$;
CREATE EVENT TRIGGER @@_ddl ON ddl_command_end EXECUTE FUNCTION @@.watch();
CREATE EVENT TRIGGER @@_rewrite ON table_rewrite EXECUTE FUNCTION @@.watch();
ALTER EVENT TRIGGER @@_ddl ENABLE ALWAYS;
ALTER EVENT TRIGGER @@_rewrite ENABLE ALWAYS`

const (
	publishedSQL = `SELECT to_regclass('@@.origin') IS NOT NULL`
	forgetSQL    = `DROP EVENT TRIGGER IF EXISTS @@_ddl; DROP EVENT TRIGGER IF EXISTS @@_rewrite; DROP PUBLICATION IF EXISTS @@; DROP SCHEMA IF EXISTS @@ CASCADE`
)

// Publish has From keep its changes from now on. The data that To begins with must have all up to
// the position that it returns. It waits for transactions that write.
func (s Stream) Publish(ctx context.Context) (pgcluster.LSN, error) {
	var least pgcluster.LSN
	err := s.From.each(ctx, func(_ string, conn *pgx.Conn) error {
		if err := s.publish(ctx, conn); err != nil {
			return err
		}
		slot, err := s.slot(ctx, conn)
		least = max(least, slot.confirmed)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("publish changes: %w", err)
	}
	return least, nil
}

func (s Stream) publish(ctx context.Context, conn *pgx.Conn) error {
	published, err := ask[bool](ctx, conn, s.sql(publishedSQL))
	if err == nil && !published {
		err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, s.sql(forgetSQL+";"+publishSQL)); err != nil {
				return err
			}
			return s.keepBaseline(ctx, tx)
		})
	}
	if err != nil {
		return err
	}
	// A slot that was there and is gone is not made again: nobody would notice what is missing.
	if made, err := ask[bool](ctx, conn, s.sql(`SELECT has_slot FROM @@.origin`)); err != nil || made {
		return err
	}
	if err := s.dropSlot(ctx, conn); err != nil {
		return err
	}
	options := ""
	if s.Failover {
		options = ", failover => true"
	}
	if _, err := conn.Exec(ctx, s.sql(`SELECT pg_create_logical_replication_slot(`+slotSQL+`, 'pgoutput'`+options+`)`)); err != nil {
		return err
	}
	_, err = conn.Exec(ctx, s.sql(`UPDATE @@.origin SET has_slot = true`))
	return err
}

type slot struct {
	name      string
	confirmed pgcluster.LSN
	behind    int64 // bytes of WAL
}

// slot returns that of a database of From, or ErrBroken.
func (s Stream) slot(ctx context.Context, conn *pgx.Conn) (slot, error) {
	var found slot
	var confirmed string
	err := conn.QueryRow(ctx, s.sql(`
SELECT `+slotSQL+`, coalesce(max(confirmed_flush_lsn)::text, ''), coalesce(max(pg_current_wal_lsn() - confirmed_flush_lsn), 0)::bigint
FROM pg_replication_slots WHERE slot_name = `+slotSQL+` AND wal_status <> 'lost' AND NOT temporary`)).Scan(&found.name, &confirmed, &found.behind)
	if err != nil {
		return found, err
	}
	if confirmed == "" {
		return found, fmt.Errorf("%w: the slot %s is gone with a former primary, or has lost its WAL", ErrBroken, found.name)
	}
	found.confirmed, err = pgcluster.ParseLSN(confirmed)
	return found, err
}

// dropSlot ends who reads the slot, again if they are quick to come back.
func (s Stream) dropSlot(ctx context.Context, conn *pgx.Conn) error {
	return poll.Until(ctx, 10*time.Millisecond, func(ctx context.Context) (bool, error) {
		tag, err := conn.Exec(ctx, s.sql(`
SELECT CASE WHEN active THEN pg_terminate_backend(active_pid)::text ELSE pg_drop_replication_slot(slot_name)::text END
FROM pg_replication_slots WHERE slot_name = `+slotSQL))
		if inUse(err) {
			return false, nil
		}
		return tag.RowsAffected() == 0, err
	})
}

// Unpublish removes all of the stream from From.
func (s Stream) Unpublish(ctx context.Context) error {
	err := s.From.each(ctx, func(_ string, conn *pgx.Conn) error {
		if err := s.dropSlot(ctx, conn); err != nil {
			return err
		}
		_, err := conn.Exec(ctx, s.sql(forgetSQL))
		return err
	})
	if err != nil {
		return fmt.Errorf("end the publication of changes: %w", err)
	}
	return nil
}

// Written counts the rows that were stored or changed on From since Publish, and are still
// there. It reads all tables.
func (s Stream) Written(ctx context.Context) (int64, error) {
	var all int64
	err := s.From.each(ctx, func(_ string, conn *pgx.Conn) error {
		published, err := ask[bool](ctx, conn, s.sql(publishedSQL))
		if err != nil {
			return err
		}
		later := "" // all of a database that was made since
		if published {
			later = s.sql(` WHERE age(xmin) BETWEEN 0 AND (SELECT age(since::xid) FROM @@.origin)`)
		}
		tables, err := texts(ctx, conn, `SELECT c.oid::regclass::text FROM `+tablesSQL)
		if err != nil {
			return err
		}
		for _, table := range append(tables, "pg_largeobject") {
			n, err := ask[int64](ctx, conn, `SELECT count(*) FROM ONLY `+table+later)
			if err != nil {
				return err
			}
			all += n
		}
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("count what was written: %w", err)
	}
	return all, nil
}
