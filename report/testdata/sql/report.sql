SELECT quote_ident(relname)
FROM pg_stat_user_tables
WHERE schemaname = current_schema()
  AND (relname IN ('alias', 'assignment', 'assignment_conflict', 'exposure') OR relid IN (SELECT rel FROM event_partition))
  AND n_mod_since_analyze > 1000 + n_live_tup / 10
ORDER BY relname;

SELECT generation, position, ARRAY(SELECT id FROM outbox WHERE position IS NULL AND xid >= (SELECT open_xid FROM stream) LIMIT $1) FROM stream;

SELECT set_config('statement_timeout', '0', true) || set_config('idle_in_transaction_session_timeout', '0', true) || set_config('jit', 'off', true)
  || set_config('client_connection_check_interval', '1s', true), set_config('work_mem', '64MB', true),
  set_config('plan_cache_mode', 'force_custom_plan', true), EXISTS (SELECT FROM alias);

SELECT min(at) FILTER (WHERE isfinite(at)), count(*), count(*) FILTER (WHERE at > $2)
FROM (
  SELECT (SELECT exposed_at FROM exposure x WHERE x.unit_key = low.unit_key AND x.run_id = low.run_id) AS at
  FROM (SELECT unit_key, run_id FROM exposure ORDER BY unit_key, run_id LIMIT 40000) low
  WHERE run_id = $1
    LIMIT 2000
) sample;

SELECT v.version, v.at, (t.value ->> 'no')::smallint AS treatment, (t.value ->> 'weight')::bigint AS weight
FROM experiment_version v
CROSS JOIN jsonb_array_elements(v.definition -> 'treatments') t
WHERE v.experiment_id = $1;

SELECT month, first_at, last_at, removed_at, is_restorable, erased_at FROM incomplete_month ORDER BY month;

SELECT width_bucket(came, $2::timestamptz[]) AS period, treatment, version,
  count(*) FILTER (WHERE NOT is_exposure) AS assigned, count(*) FILTER (WHERE is_exposure) AS exposed
FROM (
  SELECT *, CASE WHEN is_exposure THEN exposed_at ELSE assigned_at END AS came
  FROM (SELECT *, NOT excluded AND ($3::boolean OR NOT conflicting) AS counts FROM (
      SELECT a.treatment, a.version, a.assigned_at, CASE WHEN a.exposed_at IS NOT NULL THEN greatest(a.exposed_at, a.assigned_at) END AS exposed_at,
        a.unit_key IN (SELECT unit_key FROM exclusion) AS excluded,
        a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AS conflicting, 0 AS segment
      FROM (
        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
        FROM assignment a
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1) a
      WHERE true) found) member, (VALUES (false), (true)) kind (is_exposure)
) unit
WHERE counts AND (NOT is_exposure OR exposed_at <= coalesce($4::timestamptz, 'infinity'))
GROUP BY 1, 2, 3;

SELECT treatment, version, segment,
  count(*) FILTER (WHERE counts) AS assigned,
  count(*) FILTER (WHERE counts AND exposed_at <= coalesce($2::timestamptz, 'infinity')) AS exposed,
  count(*) FILTER (WHERE counts AND exposed_at > $2::timestamptz) AS late,
  count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
  count(*) FILTER (WHERE excluded) AS excluded
FROM (SELECT *, NOT excluded AND ($3::boolean OR NOT conflicting) AS counts FROM (
    SELECT a.treatment, a.version, a.assigned_at, CASE WHEN a.exposed_at IS NOT NULL THEN greatest(a.exposed_at, a.assigned_at) END AS exposed_at,
      a.unit_key IN (SELECT unit_key FROM exclusion) AS excluded,
      a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AS conflicting, 0 AS segment
    FROM (
      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
      FROM assignment a
      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE a.run_id = $1) a
    WHERE true) found) unit
GROUP BY 1, 2, 3
ORDER BY 1, 2, 3;

SELECT min(greatest(a.exposed_at, a.assigned_at)) AS earliest FROM (
  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
  FROM assignment a
  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
  WHERE a.run_id = $1) a WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) > '-infinity' AND greatest(a.exposed_at, a.assigned_at) < 'infinity';

SELECT EXISTS (
  SELECT FROM event TABLESAMPLE SYSTEM (least(100, 100.0 * 500 * 8192 / greatest(1, (SELECT sum(heap_bytes)::bigint FROM event_partition)))) REPEATABLE (1)
  WHERE type = ANY ($1) AND (is_from_sql OR (created_at IS NULL AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) OR (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) AS found;

SELECT u.type, u.id
FROM (SELECT unit_key FROM (SELECT unit_key, run_id FROM exposure ORDER BY unit_key, run_id LIMIT 100000) low WHERE run_id = $1 LIMIT 1000) x
CROSS JOIN LATERAL (SELECT type, id FROM unit WHERE key = x.unit_key OFFSET 0) u;

SELECT count(DISTINCT owner) AS units FROM unnest($5::integer[], $6::uuid[]) spelling (owner, key)
WHERE EXISTS (SELECT FROM event WHERE unit_key = spelling.key AND type = ANY ($2) AND occurred_at BETWEEN $3 AND $4 OFFSET 0)
  AND NOT EXISTS (SELECT FROM assignment WHERE unit_key = spelling.key AND run_id = $1 OFFSET 0)
  AND NOT EXISTS (SELECT FROM alias WHERE unit_key = spelling.key OFFSET 0);

-- $3 = 1m0s
SELECT type FROM (SELECT unit_key FROM (SELECT unit_key, run_id FROM exposure ORDER BY unit_key, run_id LIMIT 100000) low WHERE run_id = $1 LIMIT 1000) unit_sample
CROSS JOIN LATERAL (SELECT exposed_at FROM exposure WHERE unit_key = unit_sample.unit_key AND run_id = $1 OFFSET 0) x
CROSS JOIN LATERAL (
  SELECT type, occurred_at FROM event
  WHERE unit_key = unit_sample.unit_key AND occurred_at BETWEEN exposed_at - $3::interval AND $4 AND type = ANY ($2)
  ORDER BY occurred_at LIMIT 100
) e
GROUP BY type HAVING count(*) FILTER (WHERE occurred_at < exposed_at) > greatest(20, count(*) / 4)
ORDER BY type;

SELECT count(*) AS units FROM exposure WHERE run_id = $1;

-- $2 = -24h0m0s, $3 = -1m0s
SELECT unit.cell, count(*) AS units, count(early.unit_key) AS matching
FROM (SELECT a.unit_key, (a.treatment)::smallint AS cell FROM (
    SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
    FROM assignment a
    LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
    WHERE a.run_id = $1) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) unit
LEFT JOIN (
  SELECT DISTINCT unit_key FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
    WHERE true) seen
  WHERE occurred_at >= exposed + $2::interval AND occurred_at < exposed + $3::interval
) early ON early.unit_key = unit.unit_key
GROUP BY 1;

-- $5 = 168h0m0s
WITH unit AS MATERIALIZED (
  SELECT x.* FROM (SELECT unit_key FROM (SELECT unit_key, run_id FROM exposure ORDER BY unit_key, run_id LIMIT 100000) low WHERE run_id = $1 LIMIT 1000) unit_sample
  CROSS JOIN LATERAL (SELECT unit_key, exposed_at, imported_at FROM exposure WHERE unit_key = unit_sample.unit_key AND run_id = $1 OFFSET 0) x
), past AS (
  SELECT max(exposed_at) + $5::interval AS ended FROM unit HAVING count(imported_at) = count(*) AND max(exposed_at) + $5::interval < $3
)
SELECT count(*) FILTER (WHERE e.occurred_at > ended) > greatest(20, count(*) / 4) AS found
FROM past, unit CROSS JOIN LATERAL (
  SELECT occurred_at FROM event WHERE unit_key = unit.unit_key AND occurred_at BETWEEN exposed_at AND $4 AND type = ANY ($2)
  ORDER BY occurred_at DESC LIMIT 100
) e;

SELECT event, u.type AS unit_type, count(*) AS events, coalesce(
    (SELECT l.unit_type FROM run r JOIN experiment e ON e.id = r.experiment_id JOIN layer l ON l.id = e.layer_id WHERE r.id = $1), '') AS expected
FROM (
  SELECT type AS event, unit_key, row_number() OVER (PARTITION BY type ORDER BY md5(id::text)) AS no
  FROM event TABLESAMPLE SYSTEM (least(100, 100.0 * 500 * 8192 / greatest(1, (SELECT sum(heap_bytes)::bigint FROM event_partition)))) REPEATABLE (1)
  WHERE type = ANY ($2) AND occurred_at BETWEEN $3 AND $4
) sample
CROSS JOIN LATERAL (SELECT key, type FROM unit WHERE key = sample.unit_key OFFSET 0) u
WHERE no <= 200
GROUP BY 1, 2
ORDER BY 1, 3 DESC, 2;

SELECT json_object_agg(kind, no), (SELECT count_changes() + CASE WHEN count(*) > 0 THEN extract(epoch FROM now())::bigint ELSE 0 END
  FROM pg_trigger WHERE tgfoid = 'log_change'::regproc AND tgenabled NOT IN ('O', 'A')) FROM (SELECT kind, max(no) AS no FROM input_change GROUP BY kind) latest;
