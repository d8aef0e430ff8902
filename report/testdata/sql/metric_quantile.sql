-- $2 = rounds, $3 = -336h0m0s, $4 = -1m0s
SELECT period, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(amount), 0)::text AS sum, coalesce(sum(amount * amount), 0)::text AS squares, count(*) FILTER (WHERE is_capped) AS capped,
  coalesce(sum(volume), 0)::text AS exact_volume, coalesce(sum(unsigned), 0)::text AS exact_unsigned,
  coalesce(sum(before_exposure), 0)::bigint AS before_exposure, coalesce(sum(after_stop), 0)::bigint AS after_stop, coalesce(sum(without_value), 0)::bigint AS without_value,
  coalesce(sum(corrected), 0)::bigint AS corrected, coalesce(sum(cancelled), 0)::bigint AS cancelled, coalesce(sum(without_order), 0)::bigint AS without_order,
  coalesce(sum(out_of_range), 0)::bigint AS out_of_range
FROM (
  SELECT *, CASE WHEN is_capped THEN 1 ELSE value END AS amount
  FROM (SELECT *, false AS is_capped FROM (
      SELECT unit_key, treatment, period, currency, bool_or(acted) AS acted,
        sum(CASE WHEN fate = 'counts' THEN events END)::bigint AS counted,
        0 AS value,
        sum(CASE WHEN fate = 'before' THEN events END) AS before_exposure,
        NULL::integer AS after_stop,
        sum(CASE WHEN fate = 'counts' THEN nullif(events - valued, 0) END) AS without_value,
        NULL::integer AS corrected,
        NULL::integer AS cancelled,
        NULL::integer AS without_order,
        sum(CASE WHEN fate = 'out of range' THEN events END) AS out_of_range,
        sum(CASE WHEN fate = 'counts' THEN events END) AS volume,
        sum(CASE WHEN fate = 'counts' AND unsigned THEN events END) AS unsigned
      FROM (
        SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, period, unsigned,
          events, valued AS valued, digits AS value, magnitude AS magnitude, scale
        FROM (SELECT *, CASE WHEN too_large AND timing <> 'after' THEN 'out of range' ELSE timing END AS fate FROM (
            SELECT unit_key, treatment, timing, too_large, unsigned, period, scale,
              count(*)::integer AS events, count(value)::integer AS valued, sum(digits) AS digits, sum(abs(digits)) AS magnitude
            FROM (
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $4::interval THEN 'before' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
              FROM (
                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                FROM event e JOIN (
                  SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                    greatest(a.exposed_at, a.assigned_at) AS exposed
                  FROM (SELECT *, unit_key AS id FROM (
                      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                      FROM assignment a
                      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                      WHERE a.run_id = $1) s) a
                  WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $3 = rounds, $4 = -336h0m0s, $5 = -1m0s
SELECT cell, coalesce(min(value) FILTER (WHERE floor($2::float8 * (total - 1)) + 1 BETWEEN below + 1 AND upto), 0) AS low, coalesce(min(value) FILTER (WHERE ceil($2::float8 * (total - 1)) + 1 BETWEEN below + 1 AND upto), 0) AS high, max(total) AS total
FROM (
  SELECT cell, value, sum(count(*)) OVER ascending - count(*) AS below, sum(count(*)) OVER ascending AS upto,
    (sum(count(*)) OVER (PARTITION BY cell))::bigint AS total
  FROM (
    SELECT unit_key, (treatment % 32768)::smallint AS cell, value FROM (SELECT unit_key, treatment, value AS value FROM (
        SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $5::interval THEN 'before' ELSE 'counts' END AS timing,
          (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
        FROM (
          SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
          FROM event e JOIN (
            SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
              greatest(a.exposed_at, a.assigned_at) AS exposed
            FROM (SELECT *, unit_key AS id FROM (
                SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                FROM assignment a
                LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                WHERE a.run_id = $1) s) a
            WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
          WHERE e.type = $3::text AND e.occurred_at >= a.exposed + $4::interval) seen) act WHERE timing = 'counts' AND NOT too_large AND value IS NOT NULL) counted
    WHERE treatment IS NOT NULL) unranked
  GROUP BY cell, value
  WINDOW ascending AS (PARTITION BY cell ORDER BY value)) ranked GROUP BY cell;

-- $4 = rounds, $5 = -336h0m0s, $6 = -1m0s
SELECT cell, count(*) AS units, sum(events) AS events, sum(events * events) AS events_squared,
  sum(below) AS below, sum(below * below) AS below_squared, sum(below * events) AS below_products,
  sum(above) AS above, sum(above * above) AS above_squared, sum(above * events) AS above_products
FROM (
  SELECT cell, count(*) AS events, count(*) FILTER (WHERE value < threshold) AS below, count(*) FILTER (WHERE value > threshold) AS above
  FROM (SELECT *, CASE cell
      WHEN 0 THEN $2::float8
      WHEN 1 THEN $3::float8 END AS threshold FROM (
      SELECT unit_key, (treatment % 32768)::smallint AS cell, value FROM (SELECT unit_key, treatment, value AS value FROM (
          SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $6::interval THEN 'before' ELSE 'counts' END AS timing,
            (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
          FROM (
            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
            FROM event e JOIN (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1) s) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
            WHERE e.type = $4::text AND e.occurred_at >= a.exposed + $5::interval) seen) act WHERE timing = 'counts' AND NOT too_large AND value IS NOT NULL) counted
      WHERE treatment IS NOT NULL) v) v GROUP BY cell, unit_key
) unit GROUP BY cell;

-- $38 = rounds, $39 = -336h0m0s, $40 = -1m0s
SELECT * FROM (SELECT cell, value, below::bigint AS below, upto::bigint AS upto FROM (
    SELECT cell, value, sum(count(*)) OVER ascending - count(*) AS below, sum(count(*)) OVER ascending AS upto,
      (sum(count(*)) OVER (PARTITION BY cell))::bigint AS total
    FROM (
      SELECT unit_key, (treatment % 32768)::smallint AS cell, value FROM (SELECT unit_key, treatment, value AS value FROM (
          SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $40::interval THEN 'before' ELSE 'counts' END AS timing,
            (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
          FROM (
            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
            FROM event e JOIN (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1) s) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
            WHERE e.type = $38::text AND e.occurred_at >= a.exposed + $39::interval) seen) act WHERE timing = 'counts' AND NOT too_large AND value IS NOT NULL) counted
      WHERE treatment IS NOT NULL) unranked
    GROUP BY cell, value
    WINDOW ascending AS (PARTITION BY cell ORDER BY value)) ranked) ranked
WHERE CASE cell
  WHEN 0 THEN upto >= $2::bigint AND below < $3::bigint AND upto - upto % $4::bigint > below
  OR upto >= $5::bigint AND below < $6::bigint AND upto - upto % $7::bigint > below
  OR upto >= $8::bigint AND below < $9::bigint AND upto - upto % $10::bigint > below
  OR upto >= $11::bigint AND below < $12::bigint AND upto - upto % $13::bigint > below
  OR upto >= $14::bigint AND below < $15::bigint AND upto - upto % $16::bigint > below
  OR upto >= $17::bigint AND below < $18::bigint AND upto - upto % $19::bigint > below
  WHEN 1 THEN upto >= $20::bigint AND below < $21::bigint AND upto - upto % $22::bigint > below
  OR upto >= $23::bigint AND below < $24::bigint AND upto - upto % $25::bigint > below
  OR upto >= $26::bigint AND below < $27::bigint AND upto - upto % $28::bigint > below
  OR upto >= $29::bigint AND below < $30::bigint AND upto - upto % $31::bigint > below
  OR upto >= $32::bigint AND below < $33::bigint AND upto - upto % $34::bigint > below
  OR upto >= $35::bigint AND below < $36::bigint AND upto - upto % $37::bigint > below END
ORDER BY cell, value;
