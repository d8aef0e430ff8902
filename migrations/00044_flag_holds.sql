-- +goose Up

-- The values that decisions in this cluster have taken from users. See docs/internals/decisions/promotion.md.
CREATE TABLE flag_hold (
    flag        text    NOT NULL PRIMARY KEY,
    holds       json    NOT NULL, -- oldest first
    has_history boolean NOT NULL  -- the holds include the decisions that only the version histories record
);
