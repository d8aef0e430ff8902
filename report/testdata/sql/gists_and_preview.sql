SELECT min(at), count(*), count(*) FILTER (WHERE at > $2)
FROM (
  SELECT (SELECT exposed_at FROM exposure x WHERE x.unit_key = low.unit_key AND x.run_id = low.run_id) AS at
  FROM (SELECT unit_key, run_id FROM exposure ORDER BY unit_key, run_id LIMIT 40000) low
  WHERE run_id = $1
    LIMIT 2000
) sample;

-- $1 = button
INSERT INTO report_gist (experiment_id, at, gist)
SELECT id, $2, $3 FROM experiment, set_config('synchronous_commit', 'local', true) WHERE key = $1
ON CONFLICT (experiment_id) DO UPDATE SET at = excluded.at, gist = excluded.gist WHERE report_gist.at <= excluded.at;

SELECT gist FROM report_gist ORDER BY experiment_id;

-- $2 = device
SELECT k.scope, k.frozen, count(b.*), ($2 = '' OR count(*) FILTER (WHERE b.property = $2) > 0) AND coalesce(max(b.days), 0) >= $3
FROM kept_run k LEFT JOIN kept_breakdown b USING (run_id)
WHERE run_id = $1
GROUP BY k.run_id;

SELECT (SELECT sum(heap_bytes)::bigint FROM event_partition) / 110 + pg_relation_size('exposure') / 30;

SELECT ARRAY(
  SELECT p.key
  FROM event TABLESAMPLE SYSTEM (least(100, 100.0 * 60 * 8192 / greatest(1, (SELECT sum(heap_bytes)::bigint FROM event_partition)))) REPEATABLE (1), jsonb_each_text(properties) p
  GROUP BY p.key
    HAVING count(DISTINCT p.value) <= greatest(5, count(*) / 5)
  ORDER BY count(*) DESC, p.key
    LIMIT 12), ARRAY(SELECT name FROM attribute_name ORDER BY name LIMIT 8);

-- $1 = device
SELECT EXISTS (SELECT FROM attribute_name WHERE name = $1);
