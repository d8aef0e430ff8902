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

-- How each change of a flag, an experiment, a segment or a domain affected the values of each flag.
CREATE TABLE flag_impact (
    flag    text        NOT NULL,
    id      bigint      GENERATED ALWAYS AS IDENTITY,
    kind    text        NOT NULL, -- The kind, the key and the new version in target_version of the changed object.
    key     text        NOT NULL,
    version bigint,               -- NULL for an experiment.
    impact  jsonb       NOT NULL,
    biases  text[]      NOT NULL, -- The experiments whose enrolled units the change excluded or readmitted.
    author  text        NOT NULL,
    reason  text        NOT NULL,
    at      timestamptz NOT NULL,
    PRIMARY KEY (flag, id)
);
CREATE INDEX flag_impact_biasing ON flag_impact (at) WHERE biases <> '{}';

-- The changes of experiments, segments and domains that need approval because they affect a guarded flag.
CREATE TABLE change_request (
    id        bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    kind      text        NOT NULL,
    key       text        NOT NULL,
    version   bigint      NOT NULL, -- The version on which the change is based.
    topic     text        NOT NULL, -- A new request replaces the pending request with the same kind, key and topic.
    request   jsonb       NOT NULL, -- Emptied when the request is closed, like topic and units.
    units     uuid[]      NOT NULL, -- The keys in the new ID list, or the key of the tester.
    changes   jsonb       NOT NULL,
    impact    jsonb       NOT NULL,
    author    text        NOT NULL,
    reason    text        NOT NULL,
    at        timestamptz NOT NULL,
    status    text        NOT NULL DEFAULT 'pending', -- pending, approved, rejected, replaced or outdated
    closed_by text        NOT NULL DEFAULT '',
    comment   text        NOT NULL DEFAULT '',
    closed_at timestamptz
);
CREATE INDEX change_request_pending ON change_request (kind, key) WHERE status = 'pending';
