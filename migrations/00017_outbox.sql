-- +goose Up

-- The tables of package pipeline/outbox, whose comment shows how they work together.

-- One row while there is a sink. Without it nothing is written to outbox. It never changes, so
-- that writers do not read through its old versions while somebody keeps vacuum from removing them.
CREATE TABLE feeding (one boolean PRIMARY KEY DEFAULT true CHECK (one));

-- One row for as long.
CREATE TABLE stream (
    one        boolean PRIMARY KEY DEFAULT true CHECK (one),
    generation bigint  NOT NULL,
    position   bigint  NOT NULL DEFAULT 0, -- the last that was given out
    bytes      bigint  NOT NULL DEFAULT 0, -- of all rows up to it
    open_xid   xid8    NOT NULL DEFAULT '0', -- the rows of all transactions before it have positions
    epoch      bigint  NOT NULL DEFAULT 0, -- in which these were last known to hold; 0: nothing was sent yet
    timeline   bigint  NOT NULL DEFAULT 0
);

-- Up to a thousand rows that one statement has written.
CREATE TABLE outbox (
    id           bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    xid          xid8        NOT NULL DEFAULT pg_current_xact_id(),
    at           timestamptz NOT NULL DEFAULT clock_timestamp(),
    position     bigint,     -- of the last row; given after the commit
    bytes_before bigint,
    n            integer     NOT NULL,
    size         integer     NOT NULL,
    deleted      boolean     NOT NULL,
    source       text        NOT NULL,
    rows         json        NOT NULL
) WITH (vacuum_truncate = false, toast.vacuum_truncate = false, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);

CREATE INDEX outbox_position ON outbox (position, xid);

CREATE TABLE sink (
    name       text   NOT NULL PRIMARY KEY,
    definition jsonb  NOT NULL,
    position   bigint NOT NULL, -- it has every change up to here
    skip_to    bigint NOT NULL, -- of those up to here it gets only the deletions
    state      jsonb  NOT NULL
);

-- The place of the sums in kept_run that have this "through".
CREATE TABLE kept_place (
    through    timestamptz NOT NULL PRIMARY KEY,
    generation bigint      NOT NULL,
    position   bigint      NOT NULL
);

-- The argument is the columns that name a row. Events that are moved out are not deleted.
-- +goose StatementBegin
CREATE FUNCTION send_out() RETURNS trigger LANGUAGE plpgsql AS
$$
BEGIN
    IF NOT EXISTS (SELECT FROM feeding) OR TG_OP = 'DELETE' AND current_setting('xpd.moves_out', true) = 'on' THEN
        RETURN NULL;
    END IF;
    IF TG_OP <> 'INSERT' THEN
        EXECUTE format($sql$
            INSERT INTO outbox (source, deleted, n, size, rows)
            SELECT $1, true, n, octet_length(rows::text), rows
            FROM (
                SELECT count(*) AS n, json_agg(r) AS rows
                FROM (SELECT r, row_number() OVER () / 1000 AS part FROM (SELECT %s FROM old_rows %s) r) gone
                GROUP BY part
            ) parts$sql$,
            TG_ARGV[0], CASE WHEN TG_OP = 'UPDATE' THEN 'EXCEPT SELECT ' || TG_ARGV[0] || ' FROM new_rows' END)
        USING TG_TABLE_NAME::text;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        INSERT INTO outbox (source, deleted, n, size, rows)
        SELECT TG_TABLE_NAME, false, n, octet_length(rows::text), rows
        FROM (
            SELECT count(*) AS n, json_agg(r) AS rows
            FROM (SELECT r, row_number() OVER () / 1000 AS part FROM new_rows r) written
            GROUP BY part
        ) parts;
    END IF;
    RETURN NULL;
END
$$;

-- Nobody may wait to write while this waits for an import to end, so it gives way and tries again:
-- with all tables at once, as the locks of those before it would stay.
DO $$
DECLARE
    watched text[];
    act     text;
BEGIN
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            LOCK TABLE experiment_version, target_version, unit, alias, assignment, exposure, assignment_conflict, exclusion, event IN SHARE ROW EXCLUSIVE MODE;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
    FOREACH watched SLICE 1 IN ARRAY ARRAY[
        ['experiment_version', 'experiment_id, version'], ['target_version', 'kind, key, version'], ['unit', 'key'], ['alias', 'unit_key'],
        ['assignment', 'unit_key, run_id'], ['exposure', 'unit_key, run_id'], ['assignment_conflict', 'unit_key, run_id'],
        ['exclusion', 'unit_key'], ['event', 'id']
    ] LOOP
        FOREACH act IN ARRAY ARRAY['INSERT', 'UPDATE', 'DELETE'] LOOP
            EXECUTE format('CREATE TRIGGER send_%s AFTER %s ON %I REFERENCING %s FOR EACH STATEMENT EXECUTE FUNCTION send_out(%L)',
                lower(act), act, watched[1],
                concat_ws(' ', CASE WHEN act <> 'INSERT' THEN 'OLD TABLE AS old_rows' END, CASE WHEN act <> 'DELETE' THEN 'NEW TABLE AS new_rows' END),
                watched[2]);
        END LOOP;
    END LOOP;
END
$$;
-- +goose StatementEnd
