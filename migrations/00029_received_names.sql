-- +goose Up

-- The event types and attribute names that applications have sent. The table holds no attribute values.
CREATE TABLE received_name (
    kind       text NOT NULL CHECK (kind IN ('event', 'attribute')),
    name       text NOT NULL,
    value_type text NOT NULL DEFAULT '', -- of an attribute; empty if unknown
    seen_at    timestamptz,              -- NULL if the name has not arrived since this table was created
    PRIMARY KEY (kind, name)
);

-- No index covers the type of an event, so this statement reads a sample of the events and adds the types that PostgreSQL's
-- statistics know to be frequent. Types in parentheses mark voided events.
INSERT INTO received_name (kind, name)
SELECT 'event', type FROM (
    SELECT type FROM (SELECT type FROM event LIMIT 500000) sample
    UNION
    SELECT unnest(most_common_vals::text::text[]) FROM pg_stats WHERE schemaname = current_schema() AND tablename = 'event' AND attname = 'type'
) known
WHERE type NOT LIKE '(%'
ORDER BY type LIMIT 500;

INSERT INTO received_name (kind, name)
SELECT 'attribute', name FROM attribute_name WHERE octet_length(name) <= 64 ORDER BY name LIMIT 500;
