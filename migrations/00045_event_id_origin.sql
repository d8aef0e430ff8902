-- +goose Up

-- xpd gives UUIDs of version 5 to the rows of files and to the versions of orders. id_origin is 1 if an application has sent an event
-- with such an ID, and null for all other events. Without a default, no partition is rewritten.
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
            ALTER TABLE event ADD COLUMN id_origin smallint;
            EXECUTE replace_view;
            EXIT;
        EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
