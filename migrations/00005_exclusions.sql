-- +goose Up

-- Units that no report counts: staff, bots, somebody who tries things out.
CREATE TABLE exclusion (
    unit_key uuid        NOT NULL PRIMARY KEY,
    reason   text        NOT NULL,
    at       timestamptz NOT NULL
);
