-- +goose Up

-- Metrics that experiments share, as each change left them. The highest version counts; one
-- without a definition says that the metric was deleted, so that no version is ever given twice.
CREATE TABLE shared_metric (
    key        text        NOT NULL,
    version    bigint      NOT NULL,
    definition jsonb,
    at         timestamptz NOT NULL,
    author     text        NOT NULL,
    reason     text        NOT NULL,
    PRIMARY KEY (key, version)
);
