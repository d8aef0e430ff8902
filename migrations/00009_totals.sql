-- +goose Up

-- The tables of package report/internal/aggregates, whose comment shows how they work together.

-- Runs whose reports are kept up in steps, as their events are too many to be read each time. What
-- is kept was worked out for scope.
CREATE TABLE kept_run (
    run_id  integer     NOT NULL PRIMARY KEY,
    scope   text        NOT NULL, -- empty: has to be worked out from the events
    through timestamptz NOT NULL, -- all that was committed before is in
    frozen  boolean     NOT NULL DEFAULT false -- it stays as it is, since its events may be gone
);

-- Of whom something changed since. While no run is kept, nothing is written here.
CREATE TABLE touched (
    unit_key uuid NOT NULL,
    type     text NOT NULL -- of the event, or empty
) WITH (vacuum_truncate = false);

-- What each unit is and came to in a run, by metric and currency.
CREATE TABLE kept_unit (
    unit_key    uuid        NOT NULL,
    version     bigint      NOT NULL,
    run_id      integer     NOT NULL,
    treatment   smallint    NOT NULL,
    excluded    boolean     NOT NULL,
    conflicting boolean     NOT NULL,
    exposed_at  timestamptz,
    PRIMARY KEY (unit_key, run_id)
);
CREATE TABLE kept_total (
    unit_key        uuid     NOT NULL,
    run_id          integer  NOT NULL,
    metric          smallint NOT NULL,
    treatment       smallint NOT NULL,
    acted           boolean  NOT NULL,
    currency        text,
    counted         bigint   NOT NULL,
    before_exposure bigint   NOT NULL,
    after_stop      bigint   NOT NULL,
    without_value   bigint   NOT NULL,
    corrected       bigint   NOT NULL,
    cancelled       bigint   NOT NULL,
    without_order   bigint   NOT NULL,
    value           numeric  NOT NULL,
    other           numeric,
    pair            numeric
);
CREATE INDEX kept_total_unit ON kept_total (unit_key, run_id, metric);

-- The sums of these.
CREATE TABLE kept_count (
    run_id      integer  NOT NULL,
    treatment   smallint NOT NULL,
    version     bigint   NOT NULL,
    assigned    bigint   NOT NULL,
    exposed     bigint   NOT NULL,
    late        bigint   NOT NULL,
    conflicting bigint   NOT NULL,
    excluded    bigint   NOT NULL,
    PRIMARY KEY (run_id, treatment, version)
);
CREATE TABLE kept_sum (
    run_id          integer  NOT NULL,
    metric          smallint NOT NULL,
    treatment       smallint NOT NULL,
    currency        text     NOT NULL,
    counted         bigint   NOT NULL,
    converted       bigint   NOT NULL,
    capped          bigint   NOT NULL,
    before_exposure bigint   NOT NULL,
    after_stop      bigint   NOT NULL,
    without_value   bigint   NOT NULL,
    corrected       bigint   NOT NULL,
    cancelled       bigint   NOT NULL,
    without_order   bigint   NOT NULL,
    others          bigint   NOT NULL,
    alone           bigint   NOT NULL,
    sum             numeric  NOT NULL,
    squares         numeric  NOT NULL,
    other           numeric  NOT NULL,
    other_squares   numeric  NOT NULL,
    products        numeric  NOT NULL,
    PRIMARY KEY (run_id, metric, treatment, currency)
);

-- The argument says what of a row is touched. No sum that is still kept up needs events that are
-- moved out.
-- +goose StatementBegin
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS
$$
BEGIN
    IF NOT EXISTS (SELECT FROM kept_run WHERE NOT frozen) OR current_setting('xpd.moves_out', true) = 'on' THEN
        RETURN NULL;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        EXECUTE 'INSERT INTO touched SELECT DISTINCT ' || TG_ARGV[0] || ' FROM new_rows';
    END IF;
    IF TG_OP <> 'INSERT' THEN
        EXECUTE 'INSERT INTO touched SELECT DISTINCT ' || TG_ARGV[0] || ' FROM old_rows';
    END IF;
    RETURN NULL;
END
$$;

-- Nobody may wait to write while this waits for an import to end, so it gives way and tries again:
-- with all tables at once, as the locks of those before it would stay.
DO $$
DECLARE
    columns text;
    watched text;
    act     text;
BEGIN
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            LOCK TABLE assignment, exposure, assignment_conflict, exclusion, event, alias IN SHARE ROW EXCLUSIVE MODE;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
    FOREACH watched IN ARRAY ARRAY['assignment', 'exposure', 'assignment_conflict', 'exclusion', 'event', 'alias'] LOOP
        columns := CASE watched WHEN 'event' THEN 'unit_key, type' WHEN 'alias' THEN 'unnest(ARRAY[unit_key, person]), ''''' ELSE 'unit_key, ''''' END;
        FOREACH act IN ARRAY ARRAY['INSERT', 'UPDATE', 'DELETE'] LOOP
            EXECUTE format('CREATE TRIGGER touch_%s AFTER %s ON %I REFERENCING %s FOR EACH STATEMENT EXECUTE FUNCTION touch(%L)',
                lower(act), act, watched,
                concat_ws(' ', CASE WHEN act <> 'INSERT' THEN 'OLD TABLE AS old_rows' END, CASE WHEN act <> 'DELETE' THEN 'NEW TABLE AS new_rows' END),
                columns);
        END LOOP;
    END LOOP;
END
$$;
-- +goose StatementEnd
