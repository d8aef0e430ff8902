-- $3 = -1m0s, $6 = rounds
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
            WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND greatest(x.exposed_at, a.assigned_at) <= $5::timestamptz AND e.type = $6::text) seen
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

-- $2 = -1m0s, $3 = -336h0m0s, $6 = rounds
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
          SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $3::interval AS since,
            greatest(x.exposed_at, a.assigned_at) + $2::interval AS till, e.occurred_at, e.occurred_at > coalesce($4::timestamptz, 'infinity') AS late,
            (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, false AS out_of_range
          FROM assignment a
          JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
          JOIN event e ON e.unit_key = a.unit_key
          WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND greatest(x.exposed_at, a.assigned_at) <= $5::timestamptz AND e.type = $6::text) seen
      ) judged) act
    GROUP BY unit_key, treatment, currency) unit
) unit
GROUP BY treatment, currency;

SELECT other_run, other_cell, treatment, version, count(*) AS exposed
FROM (
  SELECT unit.*, o.run_id AS other_run, (o.treatment + 32 * (
      SELECT count(*) FROM unnest($4::integer[], $5::bigint[]) stratum (run_id, begins)
      WHERE stratum.run_id = o.run_id AND begins <= o.version))::smallint AS other_cell
  FROM (SELECT a.unit_key, a.treatment, a.version FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND x.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND greatest(x.exposed_at, a.assigned_at) <= $2::timestamptz) unit
  JOIN assignment o ON o.unit_key = unit.unit_key AND o.run_id = ANY ($3::integer[])) shared
GROUP BY 1, 2, 3, 4
ORDER BY 1, 2;

-- $2 = -1m0s, $5 = rounds
SELECT other_run, other_cell, treatment, currency, sum(counted)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(value), 0)::text AS sum, coalesce(sum(value * value), 0)::text AS squares,
  count(*) FILTER (WHERE capped) AS capped,
  sum(before_exposure) AS before_exposure, sum(after_stop) AS after_stop, sum(without_value) AS without_value,
  sum(corrected) AS corrected, sum(cancelled) AS cancelled, sum(without_order) AS without_order,
  sum(out_of_range) AS out_of_range, sum(volume) AS volume, sum(unsigned) AS unsigned
FROM (
  SELECT other_run, other_cell, treatment, currency, counted, acted, value AS value, false AS capped,
    before_exposure, after_stop, without_value,
    corrected, cancelled, without_order,
    out_of_range, volume, unsigned
  FROM (
    SELECT unit.*, o.run_id AS other_run, (o.treatment + 32 * (
        SELECT count(*) FROM unnest($7::integer[], $8::bigint[]) stratum (run_id, begins)
        WHERE stratum.run_id = o.run_id AND begins <= o.version))::smallint AS other_cell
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
            WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND greatest(x.exposed_at, a.assigned_at) <= $4::timestamptz AND e.type = $5::text) seen
        ) judged) act
      GROUP BY unit_key, treatment, currency) unit
    JOIN assignment o ON o.unit_key = unit.unit_key AND o.run_id = ANY ($6::integer[])) unit
) unit
GROUP BY other_run, other_cell, treatment, currency;

SELECT coalesce(min(scope), ''), now() FROM kept_run WHERE run_id = $1;

SELECT at, last_exposure, units
FROM (
  SELECT at, max(exposed) AS last_exposure, count(*) AS joined, (sum(count(*)) OVER (ORDER BY at))::bigint AS units
  FROM (
    SELECT greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(greatest(x.exposed_at, a.assigned_at), $2::timestamptz) AS at
    FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND x.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND greatest(x.exposed_at, a.assigned_at) <= $3::timestamptz
  ) unit
  GROUP BY at
) moment
WHERE width_bucket(units, $4::bigint[]) > width_bucket(units - joined, $5::bigint[])
ORDER BY at;

-- $2 = -1m0s, $5 = rounds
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
          WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND greatest(x.exposed_at, a.assigned_at) <= $4::timestamptz AND e.type = $5::text) seen
      ) judged) act
    GROUP BY unit_key, treatment, currency) unit
) unit
GROUP BY treatment, currency;

-- $4 = 0s
SELECT EXISTS (SELECT FROM exposure WHERE run_id = $1 AND imported_at > $2::timestamptz AND exposed_at <= $3::timestamptz)
  OR EXISTS (SELECT FROM (
    SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $4::interval AS since,
      'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($5::timestamptz, 'infinity') AS late,
      (e.sender IS NOT DISTINCT FROM 3) AS unsigned
    FROM assignment a
    JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
    JOIN event e ON e.unit_key = a.unit_key
    WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND greatest(x.exposed_at, a.assigned_at) <= $6::timestamptz AND e.received_at > $2::timestamptz) seen WHERE NOT late);

DELETE FROM interim_analysis WHERE run_id = $1 AND NOT final;

INSERT INTO interim_analysis AS stored (run_id, basis, no, final, analysis)
SELECT $1, $2, (look ->> 'no')::smallint, look ? 'final', look FROM jsonb_array_elements($3::jsonb) look
ON CONFLICT (run_id, basis, no) DO UPDATE SET final = excluded.final, analysis = excluded.analysis WHERE NOT stored.final;
