-- +goose Up

-- The tables of package report/internal/aggregates, whose comment shows how they work together.

-- What people asked to have told apart in the reports of kept runs.
CREATE TABLE kept_breakdown (
    run_id   integer NOT NULL,
    property text    NOT NULL, -- of events, or empty
    days     integer NOT NULL, -- since the exposure, or 0
    PRIMARY KEY (run_id, property, days)
);

-- +goose StatementBegin
DO $$
BEGIN
    -- Nobody may wait for reports while this waits for a long one, so it gives way and tries again.
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            LOCK TABLE kept_unit, kept_total, kept_count, kept_sum IN ACCESS EXCLUSIVE MODE;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;

    -- The segment that a unit is in by each property.
    ALTER TABLE kept_unit ADD COLUMN segments jsonb;

    -- Where units count once a window is over, it matters in which hour they were exposed.
    ALTER TABLE kept_total
        ADD COLUMN hour timestamptz NOT NULL DEFAULT '-infinity',
        ADD COLUMN segments jsonb;

    -- Sums are of a whole run, or of a segment of it.
    ALTER TABLE kept_count
        ADD COLUMN property text NOT NULL DEFAULT '',
        ADD COLUMN segment text NOT NULL DEFAULT '',
        ADD COLUMN hour timestamptz NOT NULL DEFAULT '-infinity',
        DROP CONSTRAINT kept_count_pkey,
        ADD PRIMARY KEY (run_id, property, segment, hour, treatment, version);
    ALTER TABLE kept_sum
        ADD COLUMN property text NOT NULL DEFAULT '',
        ADD COLUMN segment text NOT NULL DEFAULT '',
        ADD COLUMN hour timestamptz NOT NULL DEFAULT '-infinity',
        DROP CONSTRAINT kept_sum_pkey,
        ADD PRIMARY KEY (run_id, metric, property, segment, hour, treatment, currency);
END
$$;
-- +goose StatementEnd
