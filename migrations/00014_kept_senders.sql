-- +goose Up

-- More of eventsql.Tallies in the tables of package report/internal/aggregates. Sums of running
-- experiments are worked out again; frozen ones have none of these.
-- +goose StatementBegin
DO $$
BEGIN
    -- Nobody may wait for reports while this waits for a long one, so it gives way and tries again.
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            LOCK TABLE kept_total, kept_sum IN ACCESS EXCLUSIVE MODE;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
    ALTER TABLE kept_total
        ADD COLUMN out_of_range bigint NOT NULL DEFAULT 0,
        ADD COLUMN volume numeric NOT NULL DEFAULT 0,
        ADD COLUMN unsigned numeric NOT NULL DEFAULT 0;
    ALTER TABLE kept_sum
        ADD COLUMN out_of_range bigint NOT NULL DEFAULT 0,
        ADD COLUMN volume numeric NOT NULL DEFAULT 0,
        ADD COLUMN unsigned numeric NOT NULL DEFAULT 0;
END
$$;
-- +goose StatementEnd
