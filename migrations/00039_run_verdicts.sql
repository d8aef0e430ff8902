-- +goose Up

-- The verdict of a run's standard report at the latest decision about the run.
CREATE TABLE run_verdict (
    run_id     integer     NOT NULL PRIMARY KEY REFERENCES run ON DELETE CASCADE,
    occasion   text        NOT NULL, -- stop, ship, written_conclusion or upgrade
    decided_at timestamptz NOT NULL,
    verdict    jsonb       NOT NULL
);

-- Earlier releases recorded no verdicts. The last summary of a stopped run is the closest substitute.
INSERT INTO run_verdict (run_id, occasion, decided_at, verdict)
SELECT e.run_id, 'upgrade', now(), jsonb_build_object('at', g.gist -> 'at', 'outcome', g.gist -> 'outcome', 'answer', g.gist -> 'answer')
FROM report_gist g
JOIN experiment e ON e.id = g.experiment_id
JOIN run r ON r.id = e.run_id
JOIN experiment_version v ON v.experiment_id = e.id AND v.version = (g.gist ->> 'version')::bigint
WHERE v.state IN ('stopped', 'archived') AND v.at > r.started_at;
