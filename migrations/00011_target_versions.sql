-- +goose Up

-- Domains, layers and segments as each change left them. One that has no row here is as an xpd left
-- it that kept none, and gets one with its next change: this waits for nobody, and nobody for it.
CREATE TABLE target_version (
    kind       text        NOT NULL, -- domain, layer or segment
    key        text        NOT NULL,
    version    bigint      NOT NULL,
    definition jsonb       NOT NULL,
    at         timestamptz NOT NULL,
    author     text        NOT NULL,
    reason     text        NOT NULL,
    PRIMARY KEY (kind, key, version)
);
