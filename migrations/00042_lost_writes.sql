-- +goose Up

-- docs/internals/decisions/lost-writes.md explains these tables. A recovery has the rows that one node has saved from a lost history.
CREATE TABLE recovery (
    id          text        NOT NULL PRIMARY KEY,
    node        text        NOT NULL,
    fork        text        NOT NULL, -- the timeline and the LSN at which the histories diverged
    saved_at    timestamptz NOT NULL,
    total       bigint      NOT NULL, -- the number of saved rows
    uploaded    bigint      NOT NULL DEFAULT 0,
    processed   bigint      NOT NULL DEFAULT 0,
    finished_at timestamptz
);

CREATE TABLE recovery_count (
    recovery text   NOT NULL REFERENCES recovery ON DELETE CASCADE,
    kind     text   NOT NULL,
    outcome  text   NOT NULL,
    rows     bigint NOT NULL,
    PRIMARY KEY (recovery, kind, outcome)
);

-- The rows that wait to be stored, and the rows that were left out. An erasure clears both keys and the personal data.
CREATE TABLE lost_write (
    recovery  text        NOT NULL,
    no        bigint      NOT NULL,
    kind      text        NOT NULL,
    unit_key  uuid,
    other_key uuid,                 -- the second ID of a merge
    at        timestamptz NOT NULL, -- the time that is compared with erasures
    data      jsonb       NOT NULL,
    outcome   text,
    PRIMARY KEY (recovery, no)
);

CREATE INDEX lost_write_unit_key ON lost_write (unit_key);
CREATE INDEX lost_write_other_key ON lost_write (other_key) WHERE other_key IS NOT NULL;

-- is_from_sql is true for the events of xpd.track and of query feeds, whose transactions turn the setting on. The default is set
-- separately, so no partition is rewritten.
-- +goose StatementBegin
DO $$
DECLARE
    replace_view text;
BEGIN
    LOOP
        BEGIN
            -- This lock blocks no reader or writer. Waiting for it interrupts autovacuum, and holding it keeps the current partition current.
            LOCK TABLE event IN SHARE UPDATE EXCLUSIVE MODE;
            SELECT format('CREATE OR REPLACE VIEW event_intake AS SELECT * FROM ONLY %s', rel) INTO STRICT replace_view FROM event_partition WHERE is_current;
            -- Writers queue behind the wait for the other locks, so that wait is short and is repeated.
            PERFORM set_config('lock_timeout', '100ms', true);
            EXECUTE replace_view; -- This changes nothing yet, but locks the view before the tables, as writers do.
            ALTER TABLE event ADD COLUMN is_from_sql boolean;
            ALTER TABLE event ALTER COLUMN is_from_sql SET DEFAULT CASE WHEN current_setting('xpd.from_sql', true) = 'on' THEN true END;
            EXECUTE replace_view;
            EXIT;
        EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
