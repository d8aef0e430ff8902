-- +goose Up

-- The interim analyses of planned runs. Package report/internal/aggregates reads and writes them.
CREATE TABLE interim_analysis (
    run_id   integer  NOT NULL,
    basis    text     NOT NULL, -- a hash of the plan and the goals that were analyzed
    no       smallint NOT NULL,
    final    boolean  NOT NULL, -- a final analysis is never evaluated again
    analysis jsonb    NOT NULL,
    PRIMARY KEY (run_id, basis, no)
);

-- Planned runs that began before interim analyses had a follow-up period. A verdict that such a
-- run had reached by upgraded_at stays.
CREATE TABLE legacy_plan (
    run_id      integer     NOT NULL PRIMARY KEY,
    upgraded_at timestamptz NOT NULL
);
INSERT INTO legacy_plan
SELECT r.id, now()
FROM run r
WHERE EXISTS (SELECT FROM experiment_version v WHERE v.experiment_id = r.experiment_id AND v.definition ? 'planned_units');
