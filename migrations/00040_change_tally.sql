-- +goose Up

-- Package report/internal/refresh describes the facts from which the next refresh of a stored result follows.
ALTER TABLE report_result
    ADD COLUMN facts     jsonb,
    ADD COLUMN viewed_at timestamptz NOT NULL DEFAULT '-infinity'; -- a client's first request for the outdated result; ignored if it precedes computed_at

-- The number of rows that change_log has ever listed, as of one snapshot. Requests do not write this table.
CREATE TABLE change_tally (
    is_only boolean     NOT NULL PRIMARY KEY DEFAULT true CHECK (is_only),
    system  text        NOT NULL, -- as in columnar_copy
    seen    pg_snapshot NOT NULL,
    total   bigint      NOT NULL
);
INSERT INTO change_tally (system, seen, total) VALUES ('', '1:1:', 0);

-- +goose StatementBegin
CREATE FUNCTION change_log_system() RETURNS text LANGUAGE sql STABLE AS
$$ SELECT system_identifier || '/' || 'change_log'::regclass::oid FROM pg_control_system() $$;

-- Returns the number of changes of events, assignments and the other copied rows that the caller's snapshot includes. Two snapshots have
-- the same number only if they have the same rows. A sequence would not do, because transactions commit in another order.
CREATE FUNCTION count_changes() RETURNS bigint LANGUAGE plpgsql STABLE SET plan_cache_mode = force_custom_plan SET jit = off AS
$$
DECLARE
    tally change_tally;
BEGIN
    SELECT * INTO tally FROM change_tally;
    IF tally.system <> change_log_system() THEN -- The data were copied logically, so the stored transaction IDs have no meaning.
        tally.seen := '1:1:';
        tally.total := tally.total + 1;
    END IF;
    RETURN tally.total + (
        SELECT coalesce(sum(length(keys) / CASE WHEN source IN ('a', 'x', 'c') THEN 20 ELSE 16 END), 0) FROM (
            SELECT source, keys FROM change_log WHERE xid = ANY (ARRAY(SELECT pg_snapshot_xip(tally.seen)))
            UNION ALL
            SELECT source, keys FROM change_log WHERE xid >= pg_snapshot_xmax(tally.seen) AND xid < pg_snapshot_xmax(pg_current_snapshot())
        ) uncounted);
END
$$;

-- A trigger counts the entries before their deletion, so the count stays complete while a node of an earlier release prunes the log.
CREATE FUNCTION tally_changes() RETURNS trigger LANGUAGE plpgsql AS
$$
BEGIN
    PERFORM pg_advisory_xact_lock(7300128437); -- dblock.ChangeLog
    UPDATE change_tally SET system = change_log_system(), seen = pg_current_snapshot(), total = counted.total
    FROM count_changes() counted (total) WHERE change_tally.total <> counted.total;
    RETURN NULL;
END
$$;

-- Writers queue behind the wait for the lock, so the wait is short and is repeated.
DO $$
BEGIN
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            CREATE TRIGGER tally_changes BEFORE DELETE ON change_log EXECUTE FUNCTION tally_changes();
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
