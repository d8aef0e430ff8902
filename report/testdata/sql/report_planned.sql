SELECT (SELECT jsonb_agg(analysis ORDER BY no) FROM interim_analysis WHERE run_id = $1 AND basis = $2),
  (SELECT upgraded_at FROM legacy_plan WHERE run_id = $1);

SELECT at, last_exposure, units
FROM (
  SELECT at, max(exposed) AS last_exposure, count(*) AS joined, (sum(count(*)) OVER (ORDER BY at))::bigint AS units
  FROM (
    SELECT greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(greatest(x.exposed_at, a.assigned_at), $2::timestamptz) AS at
    FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND x.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)
  ) unit
  GROUP BY at
) moment
WHERE width_bucket(units, $3::bigint[]) > width_bucket(units - joined, $4::bigint[])
ORDER BY at;

-- $2 = -1m0s, $5 = visit
SELECT treatment, currency, sum(counted)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(value), 0)::text AS sum, coalesce(sum(value * value), 0)::text AS squares,
  count(*) FILTER (WHERE capped) AS capped,
  sum(before_exposure) AS before_exposure, sum(after_stop) AS after_stop, sum(without_value) AS without_value,
  sum(corrected) AS corrected, sum(cancelled) AS cancelled, sum(without_order) AS without_order,
  sum(out_of_range) AS out_of_range, sum(volume) AS volume, sum(unsigned) AS unsigned
FROM (
  SELECT treatment, currency, counted, acted, value AS value, false AS capped,
    before_exposure, after_stop, without_value,
    corrected, cancelled, without_order,
    out_of_range, volume, unsigned
  FROM (
    SELECT unit_key, treatment, currency, bool_or(acted) AS acted,
      count(*) FILTER (WHERE fate = 'counts') AS counted,
      coalesce(sum(value) FILTER (WHERE fate = 'counts'), 0) AS value,
      count(*) FILTER (WHERE fate = 'before') AS before_exposure,
      count(*) FILTER (WHERE fate = 'after') AS after_stop,
      count(*) FILTER (WHERE fate = 'counts' AND value IS NULL) AS without_value,
      count(*) FILTER (WHERE fate = 'corrected') AS corrected,
      count(*) FILTER (WHERE fate = 'counts' AND cancelled) AS cancelled,
      count(*) FILTER (WHERE fate = 'stray') AS without_order,
      count(*) FILTER (WHERE fate = 'out of range') AS out_of_range,
      coalesce(sum(1) FILTER (WHERE fate = 'counts'), 0) AS volume,
      coalesce(sum(1) FILTER (WHERE fate = 'counts' AND unsigned), 0) AS unsigned
    FROM (
      SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, 0::numeric AS value,
        exposed, greatest(exposed, occurred_at) AS entered, unsigned
      FROM (
        SELECT *, CASE WHEN late THEN 'after' WHEN out_of_range THEN 'out of range'
          WHEN occurred_at < since THEN 'before'
          WHEN occurred_at >= till THEN 'outside' ELSE 'counts' END AS fate
        FROM (
          SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $2::interval AS since,
            'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($3::timestamptz, 'infinity') AS late,
            (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, false AS out_of_range
          FROM assignment a
          JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
          JOIN event e ON e.unit_key = a.unit_key
          WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND greatest(x.exposed_at, a.assigned_at) <= $4::timestamptz AND e.type = $5::text AND NOT (e.sender IS NOT DISTINCT FROM 3) AND e.properties @> $6::jsonb) seen
      ) judged) act
    GROUP BY unit_key, treatment, currency) unit
) unit
GROUP BY treatment, currency;
