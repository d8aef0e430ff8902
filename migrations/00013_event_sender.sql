-- +goose Up

-- What kind of token sent an event (experiment.Sender): 1 a server or an import, 2 a page with
-- a signed unit, 3 an unsigned page; NULL if an older xpd stored it. Without a default the table
-- is not rewritten. Writers must not queue behind this while it waits for a report to end, so it
-- gives way and tries again.
-- +goose StatementBegin
DO $$
BEGIN
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            ALTER TABLE event ADD COLUMN sender smallint;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
