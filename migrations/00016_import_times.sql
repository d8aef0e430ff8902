-- +goose Up
-- What the checks of a kept run found (package report/internal/aggregates), and how large it was then.
CREATE TABLE kept_check (
    run_id integer NOT NULL PRIMARY KEY,
    size   bigint  NOT NULL,
    found  jsonb   NOT NULL
);

-- Runs whose groups differed before their exposure, by events that have been moved out since.
CREATE TABLE unlike_run (
    run_id integer          NOT NULL PRIMARY KEY,
    p      double precision NOT NULL
);

-- Without defaults that vary no table is rewritten, and NULL takes no room. Writers must not queue
-- behind this while it waits for a report, so it gives way and tries again.
-- +goose StatementBegin
DO $$
BEGIN
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            LOCK TABLE kept_sum, assignment_conflict, assignment, exposure IN ACCESS EXCLUSIVE MODE;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;

    -- When an import brought the row, whose own time may be long before.
    ALTER TABLE assignment ADD COLUMN imported_at timestamptz;
    ALTER TABLE exposure ADD COLUMN imported_at timestamptz;
    ALTER TABLE assignment_conflict
        ADD COLUMN imported_at timestamptz,
        ADD COLUMN overridden boolean NOT NULL DEFAULT false; -- it was shown a value of another experiment

    -- The sum of the units that have a second amount.
    ALTER TABLE kept_sum ADD COLUMN paired numeric NOT NULL DEFAULT 0;
END
$$;
-- +goose StatementEnd
