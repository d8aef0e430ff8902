-- +goose Up

-- Imports, exclusions and erasures, which outdate stored results. Package internal/inputs reads and writes this table.
CREATE TABLE input_change (
    kind    text        NOT NULL,
    subject text        NOT NULL, -- a run's ID or an attribute's name, if the kind has subjects
    since   timestamptz NOT NULL, -- no changed row is older
    no      bigint      GENERATED ALWAYS AS IDENTITY, -- within a kind, in the order of the commits
    at      timestamptz NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (kind, subject, since)
);

ALTER TABLE report_result
    ADD COLUMN inputs          jsonb,
    ADD COLUMN early_refreshes integer NOT NULL DEFAULT 0; -- the refreshes ahead of schedule since a refresh last found no changed inputs
ALTER TABLE report_gist ADD COLUMN inputs jsonb;

-- +goose StatementBegin
-- Describes the changes that a result with the given inputs lacks. changed_at and change_no belong to the latest change, and are null
-- if the result is current. is_erased means that the result may show erased data. In PL/pgSQL, the query is planned by itself, so its
-- estimate does not make a query on many results expensive enough for JIT compilation.
CREATE FUNCTION missed_changes(inputs jsonb, OUT changed_at timestamptz, OUT change_no bigint, OUT is_erased boolean) LANGUAGE plpgsql STABLE AS
$$
BEGIN
    SELECT max(c.at), max(c.no), bool_or(i.is_personal) IS TRUE INTO changed_at, change_no, is_erased
    FROM jsonb_to_recordset(inputs) i (kind text, subject text, until timestamptz, is_personal boolean, seen bigint), LATERAL (
        SELECT at, no FROM input_change
        WHERE kind = i.kind AND subject = coalesce(i.subject, subject) AND since <= coalesce(i.until, 'infinity') AND no > i.seen OFFSET 0
    ) c;
END
$$;
-- +goose StatementEnd
