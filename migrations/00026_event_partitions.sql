-- +goose Up

-- This migration prepares the partitioning of the table event, and moves no rows. A partition is a table that inherits
-- from event, so every query of event includes all partitions. The table event itself is the first partition.
-- docs/internals/decisions/event-partitions.md explains the design.

-- The partition that receives all new events. A writer must skip the IDs that other partitions have. A migration that
-- adds a column to event must also replace this view.
CREATE VIEW event_intake AS SELECT * FROM ONLY event;

CREATE VIEW event_partition AS
SELECT rel, pg_relation_size(rel) AS heap_bytes, EXISTS (
    SELECT FROM pg_rewrite r JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = r.oid
    WHERE r.ev_class = 'event_intake'::regclass AND d.refclassid = 'pg_class'::regclass AND d.refobjid = rel
) AS is_current
FROM (SELECT 'event'::regclass UNION ALL SELECT inhrelid::regclass FROM pg_inherits WHERE inhparent = 'event'::regclass) tables (rel);

-- The retention setting, and the progress of the task that applies it.
CREATE TABLE event_retention (
    one            boolean PRIMARY KEY DEFAULT true CHECK (one),
    months         integer NOT NULL DEFAULT 0,  -- 0 keeps events forever
    deleted_before text    NOT NULL DEFAULT '', -- a month, such as 2026-05; empty until the first pass has finished
    waiting_for    text    NOT NULL DEFAULT ''  -- the experiment or sink that still needs expired events
);
INSERT INTO event_retention DEFAULT VALUES;

-- +goose StatementBegin
-- The optional second argument names the source table, because sinks must see a partition's rows as rows of event.
CREATE OR REPLACE FUNCTION send_out() RETURNS trigger LANGUAGE plpgsql AS
$$
DECLARE
    source_table text := coalesce(TG_ARGV[1], TG_TABLE_NAME);
BEGIN
    IF NOT EXISTS (SELECT FROM feeding) OR TG_OP = 'DELETE' AND current_setting('xpd.moves_out', true) = 'on' THEN
        RETURN NULL;
    END IF;
    IF TG_OP <> 'INSERT' THEN
        EXECUTE format($sql$
            INSERT INTO outbox (source, deleted, n, size, rows)
            SELECT $1, true, n, octet_length(rows::text), rows
            FROM (
                SELECT count(*) AS n, json_agg(r) AS rows
                FROM (SELECT r, row_number() OVER () / 1000 AS part FROM (SELECT %s FROM old_rows %s) r) gone
                GROUP BY part
            ) parts$sql$,
            TG_ARGV[0], CASE WHEN TG_OP = 'UPDATE' THEN 'EXCEPT SELECT ' || TG_ARGV[0] || ' FROM new_rows' END)
        USING source_table;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        INSERT INTO outbox (source, deleted, n, size, rows)
        SELECT source_table, false, n, octet_length(rows::text), rows
        FROM (
            SELECT count(*) AS n, json_agg(r) AS rows
            FROM (SELECT r, row_number() OVER () / 1000 AS part FROM new_rows r) written
            GROUP BY part
        ) parts;
    END IF;
    RETURN NULL;
END
$$;

-- Stores a row that someone inserts into the table event in the current partition instead. Earlier partitions thus never
-- gain rows, and IDs stay unique even if a script or an earlier release writes events.
CREATE FUNCTION redirect_event() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS
$$
BEGIN
    INSERT INTO event_intake SELECT NEW.* WHERE NOT EXISTS (SELECT FROM event WHERE id = NEW.id) ON CONFLICT DO NOTHING;
    RETURN NULL;
END
$$;

-- Creates a partition and makes it the current one. Replacing the view waits for all transactions that write to the
-- previous partition, so later writers see all of its IDs. Writers queue behind that wait, which is therefore short; the
-- caller tries again after the error lock_not_available.
CREATE FUNCTION start_event_partition(name text) RETURNS void LANGUAGE plpgsql AS
$$
DECLARE
    act        text;
    transition text;
BEGIN
    EXECUTE format('CREATE TABLE %I (LIKE event INCLUDING ALL)', name);
    EXECUTE format('ALTER TABLE %I INHERIT event', name);
    FOREACH act IN ARRAY ARRAY['INSERT', 'UPDATE', 'DELETE'] LOOP
        transition := concat_ws(' ', CASE WHEN act <> 'INSERT' THEN 'OLD TABLE AS old_rows' END, CASE WHEN act <> 'DELETE' THEN 'NEW TABLE AS new_rows' END);
        EXECUTE format('CREATE TRIGGER touch_%s AFTER %s ON %I REFERENCING %s FOR EACH STATEMENT EXECUTE FUNCTION touch(%L)',
            lower(act), act, name, transition, 'unit_key, type');
        EXECUTE format('CREATE TRIGGER send_%s AFTER %s ON %I REFERENCING %s FOR EACH STATEMENT EXECUTE FUNCTION send_out(%L, %L)',
            lower(act), act, name, transition, 'id', 'event');
    END LOOP;
    PERFORM set_config('lock_timeout', '100ms', true);
    EXECUTE format('CREATE OR REPLACE VIEW event_intake AS SELECT * FROM %I', name);
    IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'event'::regclass AND tgname = 'redirect_event') THEN
        CREATE TRIGGER redirect_event BEFORE INSERT ON event FOR EACH ROW EXECUTE FUNCTION redirect_event();
    END IF;
END
$$;
-- +goose StatementEnd
