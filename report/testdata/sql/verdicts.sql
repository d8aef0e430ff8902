SELECT c.at, v.occasion, v.decided_at, v.verdict FROM run r
LEFT JOIN conclusion c ON c.experiment_id = r.experiment_id AND c.run_no = r.no
LEFT JOIN run_verdict v ON v.run_id = r.id
WHERE r.id = $1;

INSERT INTO run_verdict AS stored (run_id, occasion, decided_at, verdict) VALUES ($1, $2, $3, $4)
ON CONFLICT (run_id) DO UPDATE SET occasion = excluded.occasion, decided_at = excluded.decided_at, verdict = excluded.verdict
WHERE stored.decided_at < excluded.decided_at OR stored.verdict ->> 'at' = $5;

SELECT key FROM experiment e WHERE run_id IS NOT NULL AND (state IN ('stopped', 'archived') OR (SELECT no > 1 FROM run WHERE id = e.run_id))
  AND (updated_at > $1 OR EXISTS (SELECT FROM conclusion WHERE experiment_id = e.id AND at > $1))
ORDER BY id;
