-- +goose Up

-- The keys of the rows that a statement has changed. Package report/internal/columnar reads and prunes this table.
CREATE TABLE change_log (
    xid      xid8    NOT NULL DEFAULT pg_current_xact_id(),
    no       bigint  GENERATED ALWAYS AS IDENTITY,
    source   "char"  NOT NULL, -- the table, as listed in the triggers below
    inserted boolean NOT NULL, -- false for an update or a deletion
    keys     bytea   NOT NULL, -- up to 1,000 keys: a UUID, followed by the run's ID if the table has that column
    PRIMARY KEY (xid, no)
) WITH (vacuum_truncate = false, toast.vacuum_truncate = false, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 20000);
ALTER TABLE change_log ALTER keys SET STORAGE EXTERNAL; -- Keys do not compress.

-- The columnar copy of each node. A copy that does not match its row is rebuilt.
CREATE TABLE columnar_copy (
    node       text        NOT NULL PRIMARY KEY,
    id         text        NOT NULL, -- random for each build
    system     text        NOT NULL, -- identifies the server and the table to which the transaction IDs belong
    step       bigint      NOT NULL, -- the number of transactions that have changed the copy
    needed_xid xid8        NOT NULL, -- the copy has the changes of all earlier transactions
    seen_at    timestamptz NOT NULL
);

-- The latest results of large reports. Package report/internal/results uses this table as a cache.
CREATE TABLE report_result (
    key           text        NOT NULL PRIMARY KEY, -- a hash of the request
    run_id        integer     NOT NULL,             -- 0 if the request names no run
    request       json        NOT NULL,
    requested_at  timestamptz NOT NULL DEFAULT now(),
    basis         text,                             -- a hash of the definitions for which the result holds
    result        json,
    computed_at   timestamptz NOT NULL DEFAULT '-infinity',
    refresh_after interval    NOT NULL DEFAULT '0',
    progress      json,                             -- of a computation that is under way
    claimed_until timestamptz NOT NULL DEFAULT '-infinity' -- no background computation starts before this time
);

-- The final results of runs whose events may be gone. Package report/internal/frozen reads and writes this table.
CREATE TABLE frozen_result (
    run_id  integer     NOT NULL PRIMARY KEY,
    through timestamptz NOT NULL, -- the result includes everything that was committed before this time
    result  json        NOT NULL
);

-- +goose StatementBegin
-- The arguments are the value of change_log.source and the columns of the key. Inserts are part of every request, so their
-- statements are static, and PostgreSQL plans them only once.
CREATE FUNCTION log_change() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS
$$
DECLARE
    had_rows boolean;
BEGIN
    IF TG_OP = 'INSERT' AND TG_ARGV[1] = 'unit_key, run_id' THEN
        INSERT INTO change_log (source, inserted, keys)
        SELECT TG_ARGV[0], true, string_agg(uuid_send(unit_key) || int4send(run_id), '')
        FROM (SELECT unit_key, run_id, row_number() OVER () / 1000 AS part FROM new_rows) changed GROUP BY part;
    ELSIF TG_OP = 'INSERT' AND TG_ARGV[1] = 'id' THEN
        INSERT INTO change_log (source, inserted, keys)
        SELECT TG_ARGV[0], true, string_agg(uuid_send(id), '')
        FROM (SELECT id, row_number() OVER () / 1000 AS part FROM new_rows) changed GROUP BY part;
    ELSIF TG_OP = 'INSERT' THEN
        INSERT INTO change_log (source, inserted, keys)
        SELECT TG_ARGV[0], true, string_agg(uuid_send(unit_key), '')
        FROM (SELECT unit_key, row_number() OVER () / 1000 AS part FROM new_rows) changed GROUP BY part;
    ELSIF TG_OP = 'TRUNCATE' THEN
        EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s)', TG_RELID::regclass) INTO had_rows;
        DELETE FROM columnar_copy WHERE had_rows;
    ELSIF EXISTS (SELECT FROM old_rows) THEN
        EXECUTE format($sql$
            INSERT INTO change_log (source, inserted, keys)
            SELECT $1, false, string_agg(%s, '')
            FROM (SELECT *, row_number() OVER () / 1000 AS part FROM (SELECT %s FROM old_rows %s) k) changed GROUP BY part$sql$,
            'uuid_send(' || replace(TG_ARGV[1], ', ', ') || int4send(') || ')', TG_ARGV[1],
            CASE WHEN TG_OP = 'UPDATE' THEN 'UNION SELECT ' || TG_ARGV[1] || ' FROM new_rows' END)
        USING TG_ARGV[0];
    END IF;
    RETURN NULL;
END
$$;
REVOKE EXECUTE ON FUNCTION log_change FROM PUBLIC;

-- Creates the triggers PREFIX_insert, PREFIX_update and PREFIX_delete, which pass the changed rows to a function call.
CREATE FUNCTION create_change_triggers(rel regclass, prefix text, call text) RETURNS void LANGUAGE plpgsql AS
$$
DECLARE
    act text;
BEGIN
    FOREACH act IN ARRAY ARRAY['insert', 'update', 'delete'] LOOP
        EXECUTE format('CREATE TRIGGER %I AFTER %s ON %s REFERENCING %s %s FOR EACH STATEMENT EXECUTE FUNCTION %s', prefix || '_' || act, act, rel,
            CASE WHEN act <> 'insert' THEN 'OLD TABLE AS old_rows' END, CASE WHEN act <> 'delete' THEN 'NEW TABLE AS new_rows' END, call);
    END LOOP;
END
$$;

CREATE FUNCTION create_log_triggers(rel regclass, source text, key text) RETURNS void LANGUAGE plpgsql AS
$$
BEGIN
    PERFORM create_change_triggers(rel, 'log', format('log_change(%L, %L)', source, key));
    EXECUTE format('CREATE TRIGGER log_truncate BEFORE TRUNCATE ON %s EXECUTE FUNCTION log_change()', rel);
END
$$;

-- Migration 26 describes this function. The function touch exists until every node runs a release with the report engine.
CREATE OR REPLACE FUNCTION start_event_partition(name text) RETURNS void LANGUAGE plpgsql AS
$$
BEGIN
    EXECUTE format('CREATE TABLE %I (LIKE event INCLUDING ALL)', name);
    EXECUTE format('ALTER TABLE %I INHERIT event', name);
    PERFORM create_log_triggers(quote_ident(name)::regclass, 'e', 'id');
    PERFORM create_change_triggers(quote_ident(name)::regclass, 'send', 'send_out(''id'', ''event'')');
    IF to_regproc('touch') IS NOT NULL THEN
        PERFORM create_change_triggers(quote_ident(name)::regclass, 'touch', 'touch(''unit_key, type'')');
    END IF;
    PERFORM set_config('lock_timeout', '100ms', true);
    EXECUTE format('CREATE OR REPLACE VIEW event_intake AS SELECT * FROM %I', name);
    IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'event'::regclass AND tgname = 'redirect_event') THEN
        CREATE TRIGGER redirect_event BEFORE INSERT ON event FOR EACH ROW EXECUTE FUNCTION redirect_event();
    END IF;
END
$$;

-- Writers queue behind the wait for the locks, so the wait is short and is repeated.
DO $$
BEGIN
    -- log_change runs as its owner, so that a role that may write events needs no further privilege.
    EXECUTE format('ALTER FUNCTION log_change SET search_path = %I, pg_temp', current_schema());
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            LOCK TABLE alias, assignment, exposure, assignment_conflict, exclusion, unit_attribute, event IN SHARE ROW EXCLUSIVE MODE;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
    PERFORM create_log_triggers(rel, 'e', 'id') FROM event_partition;
    PERFORM create_log_triggers('assignment', 'a', 'unit_key, run_id');
    PERFORM create_log_triggers('exposure', 'x', 'unit_key, run_id');
    PERFORM create_log_triggers('assignment_conflict', 'c', 'unit_key, run_id');
    PERFORM create_log_triggers('alias', 'm', 'unit_key');
    PERFORM create_log_triggers('exclusion', 'o', 'unit_key');
    PERFORM create_log_triggers('unit_attribute', 't', 'unit_key');
END
$$;
-- +goose StatementEnd
