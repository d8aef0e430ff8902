-- +goose Up

-- +goose StatementBegin
DO $$
BEGIN
    -- Writers queue behind the wait for the lock, so the wait is short and is repeated.
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            -- The time of the sign-in that first merged this ID. It is null if the ID began as an account's ID, or if an earlier release stored the row.
            ALTER TABLE alias ADD COLUMN merged_at timestamptz;
            EXIT;
        EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
