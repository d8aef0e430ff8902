-- +goose Up

-- An approver's refusal of one version of an experiment.
CREATE TABLE rejection (
    experiment_id integer     NOT NULL REFERENCES experiment ON DELETE CASCADE,
    version       bigint      NOT NULL,
    person        text        NOT NULL,
    comment       text        NOT NULL,
    at            timestamptz NOT NULL,
    retracted     boolean     NOT NULL DEFAULT false, -- The same person has since approved the version.
    PRIMARY KEY (experiment_id, version, person)
);

-- The written conclusion of a run that has ended.
CREATE TABLE conclusion (
    experiment_id integer     NOT NULL REFERENCES experiment ON DELETE CASCADE,
    run_no        integer     NOT NULL,
    text          text        NOT NULL,
    author        text        NOT NULL,
    at            timestamptz NOT NULL,
    PRIMARY KEY (experiment_id, run_no)
);
