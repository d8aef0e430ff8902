-- +goose Up

-- The current version of each feature flag. The table target_version has all versions.
CREATE TABLE feature_flag (
    key          text        PRIMARY KEY,
    definition   jsonb       NOT NULL,
    switched_off boolean     NOT NULL,
    version      bigint      NOT NULL,
    updated_at   timestamptz NOT NULL
);

-- The latest proposed change of each flag that requires approval. The flag itself may not exist yet.
CREATE TABLE feature_flag_proposal (
    key        text        PRIMARY KEY,
    id         bigint      GENERATED ALWAYS AS IDENTITY,
    definition jsonb       NOT NULL,
    author     text        NOT NULL,
    reason     text        NOT NULL,
    at         timestamptz NOT NULL,
    approved   boolean     NOT NULL DEFAULT false -- An approved row stays, so that a retried approval succeeds.
);

-- This table is separate from feature_flag, so that recording evaluations never blocks a kill switch.
CREATE TABLE feature_flag_usage (
    key          text        PRIMARY KEY,
    evaluated_at timestamptz NOT NULL
);
