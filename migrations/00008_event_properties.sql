-- +goose Up

-- What events say about themselves, by name. Nobody may wait to write events while this waits
-- for a report to end, so it gives way and tries again.
-- +goose StatementBegin
DO $$
BEGIN
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            ALTER TABLE event ADD COLUMN properties jsonb;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
