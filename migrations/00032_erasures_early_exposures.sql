-- +goose Up

-- The latest erasure of each ID. A unit key is an unsalted hash that anyone can compute from an ID, so the table has a keyed
-- hash instead. A copy of these rows reveals nothing without erasure_state.secret.
CREATE TABLE erasure (
    unit_hash bytea       NOT NULL PRIMARY KEY,
    erased_at timestamptz NOT NULL
);

CREATE TABLE erasure_state (
    one    boolean     PRIMARY KEY DEFAULT true CHECK (one),
    secret bytea       NOT NULL,                     -- never changes, so every backup since this migration has it
    latest timestamptz NOT NULL DEFAULT '-infinity', -- the maximum of erasure.erased_at
    epoch  integer     NOT NULL DEFAULT 0            -- a random number that changes with every erasure
);
INSERT INTO erasure_state (secret) VALUES (uuid_send(gen_random_uuid()) || uuid_send(gen_random_uuid()));

-- Exposures that no stored assignment precedes. An SDK or an edge may still deliver that assignment.
CREATE TABLE early_exposure (
    unit_key    uuid        NOT NULL,
    first_at    timestamptz NOT NULL,
    last_at     timestamptz NOT NULL,
    received_at timestamptz NOT NULL DEFAULT now(), -- when the row was inserted
    run_id      integer     NOT NULL,
    PRIMARY KEY (unit_key, run_id)
);
CREATE INDEX early_exposure_received_at ON early_exposure (received_at);

-- +goose StatementBegin
-- The input has a fixed length and the hash is truncated, so a secret prefix is as safe as HMAC.
CREATE FUNCTION erasure_hash(unit_key uuid) RETURNS bytea LANGUAGE sql STABLE AS
$$ SELECT substring(sha256(secret || uuid_send(unit_key)) FOR 16) FROM erasure_state WHERE one $$;

-- Returns -infinity for a unit that was never erased.
CREATE FUNCTION erased_at(unit_key uuid) RETURNS timestamptz LANGUAGE sql STABLE AS
$$ SELECT coalesce((SELECT erased_at FROM erasure WHERE unit_hash = (SELECT erasure_hash(unit_key))), '-infinity') $$;

-- Migration 17 describes this function. Every write of exposures also fires the trigger for updates, nearly always without
-- rows, so that case returns before any statement is planned.
CREATE OR REPLACE FUNCTION send_out() RETURNS trigger LANGUAGE plpgsql AS
$$
DECLARE
    source_table text := coalesce(TG_ARGV[1], TG_TABLE_NAME);
BEGIN
    IF NOT EXISTS (SELECT FROM feeding) OR TG_OP = 'DELETE' AND current_setting('xpd.moves_out', true) = 'on' THEN
        RETURN NULL;
    END IF;
    IF TG_OP <> 'INSERT' THEN
        IF NOT EXISTS (SELECT FROM old_rows) THEN
            RETURN NULL;
        END IF;
        EXECUTE format($sql$
            INSERT INTO outbox (source, deleted, n, size, rows)
            SELECT $1, true, n, octet_length(rows::text), rows
            FROM (
                SELECT count(*) AS n, json_agg(r) AS rows
                FROM (SELECT r, row_number() OVER () / 1000 AS part FROM (SELECT %s FROM old_rows %s) r) gone
                GROUP BY part
            ) parts$sql$,
            TG_ARGV[0], CASE WHEN TG_OP = 'UPDATE' THEN 'EXCEPT SELECT ' || TG_ARGV[0] || ' FROM new_rows' END)
        USING source_table;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        INSERT INTO outbox (source, deleted, n, size, rows)
        SELECT source_table, false, n, octet_length(rows::text), rows
        FROM (
            SELECT count(*) AS n, json_agg(r) AS rows
            FROM (SELECT r, row_number() OVER () / 1000 AS part FROM new_rows r) written
            GROUP BY part
        ) parts;
    END IF;
    RETURN NULL;
END
$$;
-- +goose StatementEnd
