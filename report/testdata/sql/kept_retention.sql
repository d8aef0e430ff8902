-- $3 = 36h0m0s, $4 = 12h0m0s, $6 = rounds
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
            WHEN occurred_at < since THEN 'outside'
            WHEN occurred_at >= till THEN 'outside' ELSE 'counts' END AS fate
          FROM (
            SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $4::interval AS since,
              greatest(x.exposed_at, a.assigned_at) + $3::interval AS till, e.occurred_at, e.occurred_at > coalesce($5::timestamptz, 'infinity') AS late,
              (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, false AS out_of_range
            FROM assignment a
            JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
            JOIN event e ON e.unit_key = a.unit_key
            WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.type = $6::text) seen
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

SELECT treatment, version, sum(exposed)::bigint AS exposed FROM kept_count
WHERE run_id = $1::integer AND property = $2::text AND hour < $3::timestamptz
GROUP BY treatment, version;
