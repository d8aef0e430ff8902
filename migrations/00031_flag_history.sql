-- +goose Up

-- The proposed changes of flags that ended without an approval.
CREATE TABLE feature_flag_closed_proposal (
    key        text        NOT NULL,
    id         bigint      NOT NULL, -- The ID that the proposal had in feature_flag_proposal.
    proposal   jsonb       NOT NULL,
    outcome    text        NOT NULL, -- rejected, withdrawn, replaced or discarded
    closed_by  text        NOT NULL,
    comment    text        NOT NULL,
    closed_at  timestamptz NOT NULL,
    PRIMARY KEY (key, id)
);

-- The changes of flags that the receivers of notifications have yet to get.
CREATE TABLE feature_flag_outbox (
    id      bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    key     text        NOT NULL,
    kind    text        NOT NULL,
    summary text        NOT NULL,
    at      timestamptz NOT NULL
);
