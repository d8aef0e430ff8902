-- +goose Up

-- A process that decides by itself, about the layers that it holds. Its times are by the clock of
-- the server that was started at server.
CREATE TABLE lease (
    id         uuid        NOT NULL PRIMARY KEY,
    name       text        NOT NULL,
    no         bigint      NOT NULL, -- of the latest renewal
    length     interval    NOT NULL,
    renewed_at timestamptz NOT NULL,
    ends_at    timestamptz NOT NULL,
    server     timestamptz NOT NULL,
    holds      text[]      NOT NULL
);

-- A layer that nobody is given for now, since a change waits for it.
CREATE TABLE lease_recall (
    layer   text        NOT NULL PRIMARY KEY,
    ends_at timestamptz NOT NULL
);

-- No layer is given out without a filter that is ready, and of the definitions' version. A change
-- carries those over that it leaves as they are.
CREATE TABLE lease_filter (
    id        bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    layer     text        NOT NULL UNIQUE,
    version   bigint      NOT NULL,
    members   integer[]   NOT NULL, -- the runs of which it has every unit
    state     text        NOT NULL CHECK (state IN ('making', 'ready', 'too large')),
    worked_at timestamptz NOT NULL
);

-- Some units of a filter, by the first four bytes of each key. xid is the transaction that wrote
-- them, or the latest of several if rows were merged.
CREATE TABLE lease_print (
    id     bigint  GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    filter bigint  NOT NULL,
    xid    bigint  NOT NULL DEFAULT pg_current_xact_id()::text::bigint,
    stray  boolean NOT NULL,
    merged boolean NOT NULL DEFAULT false,
    prints bytea   NOT NULL
);
CREATE INDEX lease_print_since ON lease_print (filter, xid);

-- +goose StatementBegin
CREATE FUNCTION print_members() RETURNS trigger LANGUAGE plpgsql AS
$$
BEGIN
    IF EXISTS (SELECT FROM lease_filter) THEN
        INSERT INTO lease_print (filter, stray, prints)
        SELECT f.id, false, string_agg(substring(uuid_send(n.unit_key) FOR 4), '')
        FROM (SELECT id, unnest(members) AS run_id FROM lease_filter) f
        JOIN new_rows n USING (run_id)
        GROUP BY f.id;
    END IF;
    RETURN NULL;
END
$$;

-- Nobody may wait to write while this waits for an import to end, so it gives way and tries again.
DO $$
BEGIN
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            CREATE TRIGGER print_members AFTER INSERT ON assignment REFERENCING NEW TABLE AS new_rows
            FOR EACH STATEMENT EXECUTE FUNCTION print_members();
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
