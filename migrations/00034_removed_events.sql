-- +goose Up

-- These tables record which events archiving and retention have removed. Package report/internal/gaps reads and writes them, and
-- docs/internals/decisions/removed-events.md explains the design.

ALTER TABLE moved_month
    ADD COLUMN listed       bigint NOT NULL DEFAULT 0, -- less than events if an earlier release removed events without listing their IDs
    ADD COLUMN first_at     timestamptz,               -- the range of occurred_at among the listed events
    ADD COLUMN last_at      timestamptz,
    ADD COLUMN removed_at   timestamptz,               -- the latest removal of listed events
    ADD COLUMN prepared_for bigint;                    -- the revision of all runs when the final results were last checked

-- The removed events, in groups of parallel arrays. An event stays listed until it is found in the database again. The last three
-- arrays have what an import cannot bring back, and are mostly NULL.
CREATE TABLE removed_event (
    month      text        NOT NULL,
    no         bigint      GENERATED ALWAYS AS IDENTITY,
    removed_at timestamptz NOT NULL DEFAULT now(),
    ids        uuid[]      NOT NULL,
    hashes     integer[]   NOT NULL, -- of the values that results depend on
    void_types text[]      NOT NULL, -- the type of a voided event
    senders    smallint[]  NOT NULL, -- the sender of an event from a browser
    sent_at  timestamptz[] NOT NULL, -- the time that places an event among the events of its order
    PRIMARY KEY (month, no)
);

-- Removed events that cannot be linked to their unit's anonymized assignments again, because the unit was erased.
CREATE TABLE erased_event (
    id          uuid        NOT NULL PRIMARY KEY,
    erased_at   timestamptz NOT NULL,
    received_at timestamptz, -- as in the archive file; NULL if the event came back in another way
    month       text        NOT NULL
);
CREATE INDEX erased_event_month ON erased_event (month, erased_at);

-- Order totals that were in the database when an earlier total of the same order was removed.
CREATE TABLE split_order (
    event_id    uuid        NOT NULL,
    occurred_at timestamptz NOT NULL,
    month       text        NOT NULL, -- of the removed total
    PRIMARY KEY (month, event_id)
);

-- The changes, other than edits, that affect which events a run needs or its final result.
CREATE TABLE run_need (
    run_id       integer NOT NULL PRIMARY KEY,
    revision     bigint  NOT NULL DEFAULT 1, -- increases with each import of past assignments, and with each change of orders_since
    orders_since timestamptz                 -- when an earlier order was placed that was corrected during the run
);

-- Increases whenever the setting is stored, so that a pass notices a request to check all events again.
ALTER TABLE event_retention ADD COLUMN revision bigint NOT NULL DEFAULT 0;

-- The months that lack events. If is_restorable is false, only the events of erased users are missing.
CREATE VIEW incomplete_month AS
SELECT month, is_restorable, erased_at,
    CASE WHEN is_exact THEN first_at ELSE begins AT TIME ZONE 'UTC' END AS first_at,
    CASE WHEN is_exact THEN last_at ELSE (begins + interval '1 month - 1 microsecond') AT TIME ZONE 'UTC' END AS last_at,
    CASE WHEN is_exact THEN removed_at ELSE greatest(removed_at, opened) END AS removed_at
FROM moved_month m
CROSS JOIN LATERAL (SELECT max(erased_at) AS erased_at FROM erased_event WHERE month = m.month) erased
CROSS JOIN LATERAL (
    SELECT events > listed OR (SELECT min(no) FROM removed_event WHERE month = m.month) IS NOT NULL AS is_restorable,
        events <= listed AND erased_at IS NULL AS is_exact, (month || '-01')::timestamp AS begins
) state
WHERE is_restorable OR erased_at IS NOT NULL;
