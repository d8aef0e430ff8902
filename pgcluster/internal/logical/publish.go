package logical

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// tablesSQL is a FROM and WHERE fragment that selects the user tables under the alias c.
const tablesSQL = `pg_class c WHERE c.relkind = 'r' AND c.relpersistence <> 't' AND c.oid >= 16384
	AND c.relnamespace::regnamespace::text !~ '^(` + SlotPrefix + `|information_schema$)'`

// streamableSQL is true of a table c whose changes PostgreSQL can look up by a key. Generated columns are
// not published, so a key cannot contain one. From version 18, a published table also rejects UPDATE
// and DELETE if it has a generated column and REPLICA IDENTITY FULL.
const streamableSQL = `(c.relpersistence = 'p' AND EXISTS (
	SELECT FROM pg_index WHERE indrelid = c.oid
		AND (indexrelid = pg_get_replica_identity_index(c.oid) OR c.relreplident = 'f' AND indisprimary AND indimmediate)
		AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped
			AND (attnum = ANY (indkey) OR c.relreplident = 'f' AND ` + majorSQL + ` >= 18))))`

const majorSQL = `current_setting('server_version_num')::int / 10000`

// UnstreamedSQL returns a query for the names and sizes of the tables that a server of that major
// version could not stream. [Stream.Finalize] copies these tables while writes are paused.
func UnstreamedSQL(major int) string {
	return `SELECT c.oid::regclass::text, pg_total_relation_size(c.oid) FROM ` + tablesSQL +
		` AND NOT ` + strings.ReplaceAll(streamableSQL, majorSQL, strconv.Itoa(major)) + ` ORDER BY 2 DESC, 1`
}

// commonSQL creates the bookkeeping tables that both servers need. Stream.sql replaces @@ with the stream's name.
//   - mark has one counter row, whose replication shows that the target server (To) has caught up with the source (From).
//   - muted lists the triggers and rules to enable again when the stream ends.
//   - baseline has a hash of each schema object from the start of the stream.
const commonSQL = `
CREATE SCHEMA @@;
CREATE TABLE @@.mark (one boolean PRIMARY KEY DEFAULT true, n bigint NOT NULL);
INSERT INTO @@.mark VALUES (true, 0);
CREATE TABLE @@.muted (head text NOT NULL, mode text NOT NULL, tail text NOT NULL);
CREATE TABLE @@.baseline (name text NOT NULL, hash bytea NOT NULL);`

// publishSQL creates the publication on From, in one transaction. The locks of ALTER PUBLICATION block DDL on the tables
// until the event triggers exist.
//   - origin records the start of the stream: the oldest running transaction (since), whether the replication slot has been
//     created (has_slot), and a fingerprint of the large objects.
//   - streamed lists the published tables, each with a fingerprint of its definition (shape).
//   - refreshed logs each REFRESH MATERIALIZED VIEW.
//   - review() removes the tables whose fingerprint has changed from the publication. The event triggers call it through watch().
const publishSQL = commonSQL + `
CREATE TABLE @@.origin AS SELECT pg_snapshot_xmin(pg_current_snapshot()) AS since, false AS has_slot, ` + largeObjectsAtStartSQL + ` AS large_objects;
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
	FOR rel IN SELECT c.oid FROM ` + tablesSQL + ` AND ` + streamableSQL + ` LOOP
		EXECUTE format('ALTER PUBLICATION @@ ADD TABLE ONLY %s', rel);
		INSERT INTO @@.streamed VALUES (rel, @@.shape(rel));
	END LOOP;
END
$$;
CREATE EVENT TRIGGER @@_ddl ON ddl_command_end EXECUTE FUNCTION @@.watch();
CREATE EVENT TRIGGER @@_rewrite ON table_rewrite EXECUTE FUNCTION @@.watch();
ALTER EVENT TRIGGER @@_ddl ENABLE ALWAYS;
ALTER EVENT TRIGGER @@_rewrite ENABLE ALWAYS`

// objectsSQL lists the stream's objects in a database, except the publication.
const objectsSQL = `(
	SELECT tableoid, oid FROM pg_namespace WHERE nspname = '@@'
	UNION ALL SELECT tableoid, oid FROM pg_class WHERE relnamespace = to_regnamespace('@@') AND relkind = 'r'
	UNION ALL SELECT tableoid, oid FROM pg_proc WHERE pronamespace = to_regnamespace('@@')
	UNION ALL SELECT tableoid, oid FROM pg_event_trigger WHERE starts_with(evtname, '@@_')
) objects (catalog, id), pg_identify_object(catalog, id, 0)`

// hideSQL and unhideSQL return the statements that hide the stream's objects from pg_dump, and that undo the hiding.
// pg_dump neither locks nor dumps the members of a built-in extension, so the stream's objects join
// plpgsql. An extension cannot contain a publication. The schema must be a member too: otherwise
// DROP SCHEMA … CASCADE would drop the extension, and every PL/pgSQL function with it.
const (
	hideSQL   = `SELECT format('ALTER EXTENSION plpgsql ADD %s %s', type, identity) FROM ` + objectsSQL
	unhideSQL = `SELECT format('ALTER EXTENSION plpgsql DROP %s %s', type, identity) FROM ` + objectsSQL + `
WHERE EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (catalog, id, 'e'))`
)

const (
	publishedSQL   = `SELECT to_regclass('@@.origin') IS NOT NULL`
	hasObjectsSQL  = `SELECT to_regnamespace('@@') IS NOT NULL OR EXISTS (SELECT FROM pg_publication WHERE pubname = '@@')`
	dropObjectsSQL = `DROP EVENT TRIGGER IF EXISTS @@_ddl; DROP EVENT TRIGGER IF EXISTS @@_rewrite; DROP PUBLICATION IF EXISTS @@; DROP SCHEMA IF EXISTS @@ CASCADE`
)

// dropObjects removes the stream's objects from a database. It writes nothing if there are none.
func (s Stream) dropObjects(ctx context.Context, conn *pgx.Conn) error {
	if found, err := queryValue[bool](ctx, conn, s.sql(hasObjectsSQL)); err != nil || !found {
		return err
	}
	statements, err := queryStrings(ctx, conn, s.sql(unhideSQL))
	if err == nil { // One query string is one transaction.
		_, err = conn.Exec(ctx, strings.Join(append(statements, s.sql(dropObjectsSQL)), ";"))
	}
	return err
}

// Publish makes From retain its changes from now on. To's initial data must contain everything up to the returned LSN.
// Publish waits for running write transactions.
func (s Stream) Publish(ctx context.Context) (pgcluster.LSN, error) {
	var minLSN pgcluster.LSN
	err := s.From.forEachDatabase(ctx, database.isReplicated, func(conn *pgx.Conn) error {
		if err := s.publish(ctx, conn); err != nil {
			return err
		}
		slot, err := s.readSlot(ctx, conn)
		minLSN = max(minLSN, slot.confirmed)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("publish changes: %w", err)
	}
	return minLSN, nil
}

// publish creates the publication and the replication slot of conn's database. It skips each part that an earlier call has created.
func (s Stream) publish(ctx context.Context, conn *pgx.Conn) error {
	published, err := queryValue[bool](ctx, conn, s.sql(publishedSQL))
	if err == nil && !published {
		err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			if err := s.dropObjects(ctx, conn); err != nil {
				return err
			}
			if _, err := tx.Exec(ctx, s.sql(publishSQL)); err != nil {
				return err
			}
			if err := execGenerated(ctx, conn, s.sql(hideSQL)); err != nil {
				return err
			}
			return s.saveBaseline(ctx, tx)
		})
	}
	if err != nil {
		return err
	}
	// A lost slot is not created again, because the missed changes would go unnoticed.
	if hasSlot, err := queryValue[bool](ctx, conn, s.sql(`SELECT has_slot FROM @@.origin`)); err != nil || hasSlot {
		return err
	}
	if err := s.dropSlots(ctx, conn, `slot_name = `+slotSQL); err != nil {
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

// slot is the logical replication slot of one database on From.
type slot struct {
	name      string
	confirmed pgcluster.LSN
	lag       int64 // replication lag, in bytes of WAL
}

// readSlot returns the replication slot of conn's database on From, or ErrBroken if the slot is missing or has lost its
// WAL.
func (s Stream) readSlot(ctx context.Context, conn *pgx.Conn) (slot, error) {
	var found slot
	var confirmed string
	err := conn.QueryRow(ctx, s.sql(`
SELECT `+slotSQL+`, coalesce(max(confirmed_flush_lsn)::text, ''), coalesce(max(pg_current_wal_lsn() - confirmed_flush_lsn), 0)::bigint
FROM pg_replication_slots WHERE slot_name = `+slotSQL+` AND wal_status <> 'lost' AND NOT temporary`)).Scan(&found.name, &confirmed, &found.lag)
	if err != nil {
		return found, err
	}
	if confirmed == "" {
		return found, fmt.Errorf("%w: replication slot %s was lost with a former primary, or its WAL was removed", ErrBroken, found.name)
	}
	found.confirmed, err = pgcluster.ParseLSN(confirmed)
	return found, err
}

// dropSlots drops the slots that meet an SQL condition. It terminates their consumers, repeatedly if they reconnect.
func (s Stream) dropSlots(ctx context.Context, conn *pgx.Conn, condition string) error {
	return poll.Until(ctx, 10*time.Millisecond, func(ctx context.Context) (bool, error) {
		tag, err := conn.Exec(ctx, s.sql(`
SELECT CASE WHEN active THEN pg_terminate_backend(active_pid)::text ELSE pg_drop_replication_slot(slot_name)::text END
FROM pg_replication_slots WHERE `+condition))
		if isObjectInUse(err) {
			return false, nil
		}
		return tag.RowsAffected() == 0, err
	})
}

// Unpublish removes all of the stream from From, including the copies of its objects in databases
// that were created from a template. A database that allows no connections loses only its slot.
func (s Stream) Unpublish(ctx context.Context) error {
	err := s.From.forEachDatabase(ctx, database.allowsConnections, func(conn *pgx.Conn) error {
		if err := s.dropSlots(ctx, conn, `starts_with(slot_name, '@@_')`); err != nil {
			return err
		}
		return s.dropObjects(ctx, conn)
	})
	if err != nil {
		return fmt.Errorf("remove the publication: %w", err)
	}
	return nil
}

// CountWrittenRows counts the existing rows on From that were inserted or updated since Publish. It scans all tables.
func (s Stream) CountWrittenRows(ctx context.Context) (int64, error) {
	var total int64
	err := s.From.forEachDatabase(ctx, database.isReplicated, func(conn *pgx.Conn) error {
		published, err := queryValue[bool](ctx, conn, s.sql(publishedSQL))
		if err != nil {
			return err
		}
		filter := "" // In a database that was created after Publish, all rows count.
		if published {
			filter = s.sql(` WHERE age(xmin) BETWEEN 0 AND (SELECT age(since::xid) FROM @@.origin)`)
		}
		tables, err := queryStrings(ctx, conn, `SELECT c.oid::regclass::text FROM `+tablesSQL)
		if err != nil {
			return err
		}
		for _, table := range append(tables, "pg_largeobject") {
			n, err := queryValue[int64](ctx, conn, `SELECT count(*) FROM ONLY `+table+filter)
			if err != nil {
				return err
			}
			total += n
		}
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("count the rows written since replication started: %w", err)
	}
	return total, nil
}
