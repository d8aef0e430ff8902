-- +goose Up

-- A second person's word that one version of an experiment may go live.
CREATE TABLE agreement (
    experiment_id integer     NOT NULL REFERENCES experiment ON DELETE CASCADE,
    version       bigint      NOT NULL,
    person        text        NOT NULL,
    reason        text        NOT NULL,
    at            timestamptz NOT NULL,
    PRIMARY KEY (experiment_id, version, person)
);

-- Shows the result of a run to somebody without a token. Of its secret only the SHA-256 is kept.
CREATE TABLE result_link (
    id            text        PRIMARY KEY,
    hash          bytea       NOT NULL UNIQUE,
    experiment_id integer     NOT NULL REFERENCES experiment ON DELETE CASCADE,
    run_no        integer     NOT NULL,
    given_to      text        NOT NULL,
    made_by       text        NOT NULL,
    created_at    timestamptz NOT NULL,
    expires_at    timestamptz NOT NULL
);
CREATE INDEX result_link_experiment ON result_link (experiment_id);
