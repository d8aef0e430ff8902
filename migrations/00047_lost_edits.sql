-- +goose Up

-- The lost changes of definitions that bias a run, because the recovered events include their effects. Unlike lost_write, these rows never expire.
CREATE TABLE lost_edit (
    run_id  integer     NOT NULL,
    kind    text        NOT NULL, -- experiment, flag, segment or domain
    key     text        NOT NULL,
    field   text        NOT NULL,
    version bigint      NOT NULL, -- The version in the lost history.
    at      timestamptz NOT NULL,
    author  text        NOT NULL,
    PRIMARY KEY (run_id, kind, key, field)
);
