WITH forgotten AS (DELETE FROM kept_breakdown WHERE run_id = $1),
  reopened AS (DELETE FROM interim_analysis WHERE run_id = $1 AND NOT EXISTS (SELECT FROM kept_run WHERE run_id = $1 AND frozen))
UPDATE kept_run SET scope = '' WHERE run_id = $1 AND NOT frozen;

WITH run AS (INSERT INTO kept_run (run_id, scope, through) VALUES ($1, '', now()) ON CONFLICT DO NOTHING)
INSERT INTO kept_breakdown (run_id, property, days)
SELECT $1, $2, $3 WHERE ($2 <> '' OR $3 > 0) AND $4 > (SELECT count(*) FROM kept_breakdown WHERE run_id = $1)
ON CONFLICT DO NOTHING;

SELECT EXISTS (SELECT FROM kept_run WHERE run_id = $1 AND scope <> '');

SELECT run_id, scope, coalesce(array_agg(DISTINCT property) FILTER (WHERE property <> ''), '{}'), coalesce(max(days), 0)
FROM kept_run
LEFT JOIN kept_breakdown USING (run_id)
WHERE NOT frozen
GROUP BY run_id;

SELECT pg_advisory_xact_lock(7300128435), set_config('synchronous_commit', 'local', true), set_config('work_mem', '64MB', true),
  set_config('plan_cache_mode', 'force_custom_plan', true);

SELECT EXISTS (SELECT FROM alias), ARRAY(SELECT run_id FROM kept_run WHERE frozen);

SELECT pg_snapshot_xmax(pg_current_snapshot())::text;

SELECT pg_snapshot_xmin(pg_current_snapshot()) >= $1::text::xid8;

SELECT clock_timestamp();

WITH other AS (SELECT run_id FROM kept_run WHERE run_id <> $1 AND scope <> '' AND NOT frozen)
DELETE FROM touched t
WHERE NOT EXISTS (SELECT FROM kept_unit k WHERE k.unit_key = t.unit_key AND k.run_id IN (TABLE other))
  AND NOT EXISTS (SELECT FROM assignment a WHERE a.unit_key = t.unit_key AND a.run_id IN (TABLE other))
  AND NOT EXISTS (SELECT FROM alias m WHERE m.unit_key = t.unit_key)
  AND NOT EXISTS (SELECT FROM alias m WHERE m.person = t.unit_key);

DELETE FROM kept_unit WHERE run_id = $1;

DELETE FROM kept_total WHERE run_id = $1;

DELETE FROM kept_count WHERE run_id = $1;

DELETE FROM kept_sum WHERE run_id = $1;

DELETE FROM kept_check WHERE run_id = $1;

SELECT set_config('enable_nestloop', 'off', true), set_config('jit', 'off', true);

WITH changed AS (
  INSERT INTO kept_unit (run_id, unit_key, treatment, version, exposed_at, excluded, conflicting, segments)
  SELECT $1::integer, unit_key, treatment, version, exposed_at, excluded, conflicting, segments FROM (SELECT *, NULL::jsonb AS segments FROM (
      SELECT a.unit_key, a.treatment, a.version, a.assigned_at,
        CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at,
        a.unit_key IN (SELECT unit_key FROM exclusion) AS excluded,
        a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AS conflicting
      FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1) member) found
  ORDER BY unit_key
  RETURNING *
)
INSERT INTO kept_count AS k (run_id, property, segment, hour, treatment, version, assigned, exposed, late, conflicting, excluded)
SELECT $1::integer, property, segment, hour, treatment, version, assigned, exposed, late, conflicting, excluded
FROM (
  SELECT property, segment, hour, treatment, version,
    count(*) FILTER (WHERE counts) AS assigned,
    count(*) FILTER (WHERE counts AND exposed_at <= coalesce($3::timestamptz, 'infinity')) AS exposed,
    count(*) FILTER (WHERE counts AND exposed_at > $3::timestamptz) AS late,
    count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
    count(*) FILTER (WHERE excluded) AS excluded
  FROM (
    SELECT property, segment, hour, treatment, version, exposed_at, excluded, NOT excluded AND ($4::boolean OR NOT conflicting) AS counts
    FROM (SELECT changed.*, part.*, coalesce(date_bin('1 hour', exposed_at, $2::timestamptz), '-infinity') AS hour FROM changed, LATERAL (SELECT '' AS property, '' AS segment) part) found
  ) unit
  GROUP BY property, segment, hour, treatment, version) difference
ON CONFLICT (run_id, property, segment, hour, treatment, version) DO UPDATE SET assigned = k.assigned + excluded.assigned, exposed = k.exposed + excluded.exposed, late = k.late + excluded.late, conflicting = k.conflicting + excluded.conflicting, excluded = k.excluded + excluded.excluded;

-- $3 = -1m0s, $5 = visit
WITH changed AS (
  INSERT INTO kept_total (run_id, segments, hour, metric, unit_key, treatment, currency, acted, counted, value,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned)
  SELECT $1::integer, CASE WHEN NOT total.metric <> $7::integer THEN segments END,
    CASE WHEN total.metric <> $7::integer OR $8::boolean THEN date_bin('1 hour', exposed_at, $9::timestamptz) ELSE '-infinity' END, total.*
  FROM (SELECT $2::integer AS metric, unit_key, treatment, currency, acted, counted, value,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned FROM (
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
            SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $3::interval AS since,
              'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($4::timestamptz, 'infinity') AS late,
              (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, false AS out_of_range
            FROM assignment a
            JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
            JOIN event e ON e.unit_key = a.unit_key
            WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.type = $5::text AND NOT (e.sender IS NOT DISTINCT FROM 3) AND e.properties @> $6::jsonb) seen
        ) judged) act
      GROUP BY unit_key, treatment, currency) unit) total
  JOIN kept_unit u ON u.run_id = $1::integer AND u.unit_key = total.unit_key
  ORDER BY total.unit_key
  RETURNING *
)
INSERT INTO kept_sum AS k (run_id, metric, property, segment, hour, treatment, currency, counted, converted, capped, before_exposure, after_stop, without_value, corrected, cancelled, without_order, out_of_range, volume, unsigned, sum, squares, others, alone, other, other_squares, products, paired)
SELECT $1::integer, metric, property, segment, hour, treatment, coalesce(currency, ''), counted, converted, capped, before_exposure, after_stop, without_value, corrected, cancelled, without_order, out_of_range, volume, unsigned,
  sum::numeric, squares::numeric, 0, 0, 0, 0, 0, 0
FROM (
  SELECT metric, property, segment, hour, treatment, currency, sum(counted)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
    coalesce(sum(value), 0)::text AS sum, coalesce(sum(value * value), 0)::text AS squares,
    count(*) FILTER (WHERE capped) AS capped,
    sum(before_exposure) AS before_exposure, sum(after_stop) AS after_stop, sum(without_value) AS without_value,
    sum(corrected) AS corrected, sum(cancelled) AS cancelled, sum(without_order) AS without_order,
    sum(out_of_range) AS out_of_range, sum(volume) AS volume, sum(unsigned) AS unsigned
  FROM (
    SELECT metric, property, segment, hour, treatment, currency, counted, acted, value AS value, false AS capped,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned
    FROM (SELECT * FROM changed, LATERAL (SELECT '' AS property, '' AS segment) part) unit
  ) unit
  GROUP BY metric, property, segment, hour, treatment, currency) difference
ON CONFLICT (run_id, metric, property, segment, hour, treatment, currency) DO UPDATE SET counted = k.counted + excluded.counted, converted = k.converted + excluded.converted, capped = k.capped + excluded.capped, before_exposure = k.before_exposure + excluded.before_exposure, after_stop = k.after_stop + excluded.after_stop, without_value = k.without_value + excluded.without_value, corrected = k.corrected + excluded.corrected, cancelled = k.cancelled + excluded.cancelled, without_order = k.without_order + excluded.without_order, out_of_range = k.out_of_range + excluded.out_of_range, volume = k.volume + excluded.volume, unsigned = k.unsigned + excluded.unsigned, sum = k.sum + excluded.sum, squares = k.squares + excluded.squares, others = k.others + excluded.others, alone = k.alone + excluded.alone, other = k.other + excluded.other, other_squares = k.other_squares + excluded.other_squares, products = k.products + excluded.products, paired = k.paired + excluded.paired;

ANALYZE kept_unit, kept_total;

SELECT exposed, exposed + (SELECT coalesce(sum(counted + before_exposure), 0)::bigint FROM kept_sum WHERE run_id = $1 AND property = ''),
  (SELECT size FROM kept_check WHERE run_id = $1), clock_timestamp()
FROM (SELECT coalesce(sum(exposed), 0)::bigint AS exposed FROM kept_count WHERE run_id = $1 AND property = '') units;

SET LOCAL enable_nestloop = on;

INSERT INTO kept_check (run_id, size, found) VALUES ($1, $2, coalesce($3::jsonb, 'null'))
ON CONFLICT (run_id) DO UPDATE SET size = excluded.size, found = excluded.found;

UPDATE kept_run SET scope = $2, through = $3 WHERE run_id = $1;

SELECT EXISTS (SELECT FROM feeding);

SELECT now();

SELECT EXISTS (SELECT run_id, scope FROM kept_run WHERE scope <> '' AND NOT frozen EXCEPT SELECT * FROM unnest($1::integer[], $2::text[]));

WITH taken AS (
  DELETE FROM touched WHERE ctid = ANY (ARRAY(SELECT ctid FROM touched LIMIT $1)) RETURNING unit_key, type
)
SELECT t.unit_key, t.type, m.person FROM taken t LEFT JOIN alias m ON m.unit_key = t.unit_key;

UPDATE kept_run SET through = $1 WHERE scope <> '' AND NOT frozen;
