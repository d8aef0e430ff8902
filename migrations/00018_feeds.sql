-- +goose Up

-- What other systems know of a unit: all of it, from each change on.
CREATE TABLE unit_attribute (
    unit_key   uuid        NOT NULL,
    since      timestamptz NOT NULL,
    attributes jsonb       NOT NULL,
    PRIMARY KEY (unit_key, since)
);

CREATE TRIGGER touch_insert AFTER INSERT ON unit_attribute REFERENCING NEW TABLE AS new_rows
    FOR EACH STATEMENT EXECUTE FUNCTION touch('unit_key, ''''');

-- The names among them. They change with the version of the definitions only.
CREATE TABLE attribute_name (name text NOT NULL PRIMARY KEY);

-- The tables of package feed/loader, whose comment shows how they work together.

CREATE TABLE feed (
    id    integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    name  text    NOT NULL UNIQUE,
    text  text    NOT NULL, -- of its file
    state jsonb   NOT NULL
);

CREATE TABLE feed_file (
    feed     integer     NOT NULL REFERENCES feed ON DELETE CASCADE,
    name     text        NOT NULL,
    stamp    text        NOT NULL, -- by which the source shows a change; empty: it is to be loaded again
    modified timestamptz NOT NULL,
    sum      text        NOT NULL, -- of its content
    load     uuid        NOT NULL, -- of that content, by that file of the feed
    reading  text        NOT NULL, -- the sum of the latter
    began    timestamptz NOT NULL,
    parts    integer     NOT NULL, -- that are stored
    state    text        NOT NULL CHECK (state IN ('loading', 'loaded', 'refused', 'skipped')),
    counts   jsonb       NOT NULL,
    remarks  text[]      NOT NULL,
    PRIMARY KEY (feed, name)
);

CREATE INDEX feed_file_began ON feed_file (feed, began);
CREATE INDEX feed_file_sum ON feed_file (feed, sum);

CREATE TABLE feed_reject (
    id       bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    feed     integer     NOT NULL REFERENCES feed ON DELETE CASCADE,
    file     text        NOT NULL,
    modified timestamptz NOT NULL,
    sum      text        NOT NULL, -- of the file; empty if nothing of it was loaded
    line     bigint      NOT NULL,
    reason   text        NOT NULL,
    raw      text        NOT NULL,
    names    text[]      NOT NULL,
    cells    text[]      NOT NULL, -- none if the line could not be read
    order_id text        NOT NULL, -- with whose other lines it is added up
    at       timestamptz NOT NULL,
    back     boolean     NOT NULL DEFAULT false -- it was given back
);

CREATE INDEX feed_reject_file ON feed_reject (feed, file);
CREATE INDEX feed_reject_at ON feed_reject (feed, at);
CREATE INDEX feed_reject_back ON feed_reject (feed) WHERE back;

-- The feeds' own tables, and what their SQL makes.
CREATE SCHEMA feeds;

-- Up to which load of a feed its SQL has run. It is written in the transaction of that SQL.
CREATE TABLE feeds._after (
    feed  integer NOT NULL PRIMARY KEY,
    loads bigint  NOT NULL
);
