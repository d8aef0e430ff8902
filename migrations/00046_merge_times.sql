-- +goose Up

-- +goose StatementBegin
DO $$
BEGIN
    -- Writers queue behind the wait for the lock, so the wait is short and is repeated.
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            -- When xpd gave the ID its current person. It is null in the person's own row, and if an earlier release has stored the row.
            ALTER TABLE alias ADD COLUMN merged_at timestamptz;
            EXIT;
        EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
