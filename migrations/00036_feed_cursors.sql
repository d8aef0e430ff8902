-- +goose Up

-- The progress of a feed that reads a SQL query. It is not part of feed.state, because a node of an earlier release drops the
-- fields that it does not know when it writes that column.
CREATE TABLE feed_cursor (
    feed        integer NOT NULL REFERENCES feed ON DELETE CASCADE,
    is_reload   boolean NOT NULL, -- a requested reload has its own cursor
    origin      text    NOT NULL, -- the settings whose change restarts the cursor
    source      text    NOT NULL, -- a hash of the address and the query
    type        text    NOT NULL,
    position    bigint,           -- the highest value that was read; times are microseconds since the year 2000
    reread_from bigint  NOT NULL, -- the value at which the next run starts
    batches     bigint  NOT NULL, -- the number of stored batches
    revision    uuid    NOT NULL, -- changes with every write
    PRIMARY KEY (feed, is_reload)
);

-- The rows from reread_from on that the feed has already processed.
CREATE TABLE feed_seen_row (
    feed      integer NOT NULL REFERENCES feed ON DELETE CASCADE,
    is_reload boolean NOT NULL,
    key       bytea   NOT NULL, -- the cursor value, followed by a hash of the row
    PRIMARY KEY (feed, is_reload, key)
);
