SELECT coalesce(facts, '{}'), coalesce(refresh_after, '0'), now() - greatest(computed_at, now() - interval '365 days'),
  now() - greatest(requested_at, now() - interval '365 days'), now() - greatest(viewed_at, now() - interval '365 days'),
  changed_at IS NOT NULL, coalesce(now() - changed_at, '0'), coalesce(early_refreshes, 0), (SELECT count_changes() + CASE WHEN count(*) > 0 THEN extract(epoch FROM now())::bigint ELSE 0 END
  FROM pg_trigger WHERE tgfoid = 'log_change'::regproc AND tgenabled NOT IN ('O', 'A')),
  CASE WHEN basis = $2 AND NOT is_erased THEN result END, CASE WHEN claimed_until > now() THEN progress END,
  EXISTS (SELECT FROM report_result WHERE run_id = $3 AND result IS NOT NULL), (claimed_until > now()) IS TRUE, inputs, changed_at, is_erased
FROM (SELECT $1::text AS key) wanted LEFT JOIN report_result USING (key), missed_changes(inputs);

SELECT count(*) <= $3 FROM exposure WHERE run_id = $1 AND unit_key <= $2;

SET LOCAL synchronous_commit = local; SET LOCAL lock_timeout = '1s';

DELETE FROM report_result WHERE key = $1;

-- $1 = button
INSERT INTO report_gist (experiment_id, at, gist, inputs)
SELECT id, $3, $4, $5 FROM experiment, set_config('synchronous_commit', 'local', true) WHERE key = $1 AND run_id = $2
ON CONFLICT (experiment_id) DO UPDATE SET at = excluded.at, gist = excluded.gist, inputs = excluded.inputs WHERE report_gist.at <= excluded.at;

SELECT gist, changed_at FROM report_gist, missed_changes(inputs) ORDER BY experiment_id;

DELETE FROM report_result WHERE run_id = $1;

DELETE FROM report_gist WHERE experiment_id = $1;

DELETE FROM interim_analysis WHERE run_id = $1;

SELECT (SELECT sum(heap_bytes)::bigint FROM event_partition) / 110 + pg_relation_size('exposure') / 30;

SELECT ARRAY(
  SELECT p.key
  FROM event TABLESAMPLE SYSTEM (least(100, 100.0 * 60 * 8192 / greatest(1, (SELECT sum(heap_bytes)::bigint FROM event_partition)))) REPEATABLE (1), jsonb_each_text(properties) p
  GROUP BY p.key
    HAVING count(DISTINCT p.value) <= greatest(5, count(*) / 5)
  ORDER BY count(*) DESC, p.key
    LIMIT 12), ARRAY(SELECT name FROM attribute_name ORDER BY name LIMIT 8);

SELECT NOT EXISTS (SELECT FROM interim_analysis WHERE run_id = $1);
