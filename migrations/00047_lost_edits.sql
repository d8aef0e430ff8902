-- +goose Up

-- The lost changes of definitions that bias a run or a holdout, because the recovered events include their effects.
-- Unlike the rows of lost_write, these rows never expire.
CREATE TABLE lost_edit (
    run_id  integer     NOT NULL, -- 0 for the holdouts that depend on a domain
    kind    text        NOT NULL, -- experiment, flag, segment or domain
    key     text        NOT NULL,
    field   text        NOT NULL,
    version bigint      NOT NULL, -- The version in the lost history.
    at      timestamptz NOT NULL,
    until   timestamptz NOT NULL, -- The time of the last lost event.
    author  text        NOT NULL,
    PRIMARY KEY (run_id, kind, key, field)
);
