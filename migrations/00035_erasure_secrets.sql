-- +goose Up

-- A restore of a backup from before migration 32 creates a new secret. The erasures that xpd then applies again keep the hashes
-- of their own secret, because xpd no longer knows their IDs. This array is empty in all other databases.
ALTER TABLE erasure_state ADD COLUMN other_secrets bytea[] NOT NULL DEFAULT '{}';

-- +goose StatementBegin
CREATE FUNCTION erasure_hash(secret bytea, unit_key uuid) RETURNS bytea LANGUAGE sql IMMUTABLE PARALLEL SAFE AS
$$ SELECT substring(sha256(secret || uuid_send(unit_key)) FOR 16) $$;

CREATE OR REPLACE FUNCTION erased_at(unit_key uuid) RETURNS timestamptz LANGUAGE sql STABLE AS
$$
SELECT coalesce(max((SELECT erased_at FROM erasure WHERE unit_hash = erasure_hash(s, unit_key))), '-infinity')
FROM unnest((SELECT other_secrets || secret FROM erasure_state WHERE one)) s
$$;
-- +goose StatementEnd
