-- +goose Up

-- What the last parts of large imports were answered, written with the rows themselves: a
-- part that is sent again after a failover gets the same answer.
CREATE TABLE import_part (
    import uuid        NOT NULL,
    no     integer     NOT NULL,
    at     timestamptz NOT NULL,
    result jsonb       NOT NULL,
    PRIMARY KEY (import, no)
);
