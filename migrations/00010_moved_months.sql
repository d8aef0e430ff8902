-- +goose Up

-- Months whose events were moved out into files.
CREATE TABLE moved_month (
    month    text        NOT NULL PRIMARY KEY, -- such as 2026-05
    opened   timestamptz NOT NULL, -- when somebody last made sure that no report needs its events any more
    events   bigint      NOT NULL, -- that left, and did not come back
    checksum bigint      NOT NULL
);
