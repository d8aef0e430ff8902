-- +goose Up

-- +goose StatementBegin
DO $$
BEGIN
    -- Writers queue behind the wait for the locks, so the wait is short and is repeated.
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            -- experiment.RunMethod describes these columns. A run that an earlier release starts has the defaults.
            ALTER TABLE run ADD COLUMN is_adjusted boolean NOT NULL DEFAULT false, ADD COLUMN history_since timestamptz,
                ADD COLUMN tuned_units bigint NOT NULL DEFAULT 0;
            -- The targeting attributes that the experiment keeps. Without a default, the table is not rewritten.
            ALTER TABLE assignment ADD COLUMN attributes jsonb;
            -- The ID that the earliest exposure named, if that is another ID of the merged identity than unit_key.
            ALTER TABLE exposure ADD COLUMN reported_key uuid;
            ALTER TABLE early_exposure ADD COLUMN reported_key uuid;
            EXIT;
        EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
