-- +goose Up

-- Raises the version and tells every listener once the transaction commits. By how much is
-- random: a node may have loaded a version that was lost with its primary, and must not take
-- the next one for it.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION bump_definitions() RETURNS bigint LANGUAGE plpgsql AS
$$
DECLARE
    new_version bigint;
BEGIN
    UPDATE definitions SET version = version + 1 + floor(random() * 1e9)::bigint RETURNING version INTO new_version;
    PERFORM pg_notify('xpd_definitions', new_version::text);
    RETURN new_version;
END
$$;
-- +goose StatementEnd
