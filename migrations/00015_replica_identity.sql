-- +goose Up

-- Under a publication for all tables nothing can be deleted from a table without a replica
-- identity. These two have no natural key, and one more index would slow every write. Writers must
-- not queue behind this while it waits for a report, so it gives way and tries again.
-- +goose StatementBegin
DO $$
BEGIN
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            ALTER TABLE kept_total REPLICA IDENTITY FULL;
            ALTER TABLE touched REPLICA IDENTITY FULL;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
