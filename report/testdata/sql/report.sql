SELECT quote_ident(relname)
FROM pg_stat_user_tables
WHERE schemaname = current_schema()
  AND (relname IN ('alias', 'assignment', 'assignment_conflict', 'exposure') OR relid IN (SELECT rel FROM event_partition))
  AND n_mod_since_analyze > 1000 + n_live_tup / 10;

SELECT generation, position, ARRAY(SELECT id FROM outbox WHERE position IS NULL AND xid >= (SELECT open_xid FROM stream) LIMIT $1) FROM stream;

SELECT set_config('statement_timeout', $1, true) || set_config('client_connection_check_interval', '1s', true), set_config('work_mem', '64MB', true),
  set_config('plan_cache_mode', 'force_custom_plan', true), EXISTS (SELECT FROM alias);

SELECT v.version, v.at, (t.value ->> 'no')::smallint AS treatment, (t.value ->> 'weight')::bigint AS weight
FROM experiment_version v
CROSS JOIN jsonb_array_elements(v.definition -> 'treatments') t
WHERE v.experiment_id = $1;

SELECT scope, through, frozen FROM kept_run WHERE run_id = $1;

SELECT treatment, version,
  count(*) FILTER (WHERE counts) AS assigned,
  count(*) FILTER (WHERE counts AND exposed_at <= coalesce($2::timestamptz, 'infinity')) AS exposed,
  count(*) FILTER (WHERE counts AND exposed_at > $2::timestamptz) AS late,
  count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
  count(*) FILTER (WHERE excluded) AS excluded
FROM (
  SELECT treatment, version, exposed_at, excluded, NOT excluded AND ($3::boolean OR NOT conflicting) AS counts
  FROM (
    SELECT a.unit_key, a.treatment, a.version, a.assigned_at,
      CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at,
      a.unit_key IN (SELECT unit_key FROM exclusion) AS excluded,
      a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AS conflicting
    FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1) found
) unit
GROUP BY treatment, version;
