SELECT a.treatment, a.version, 0 AS segment, least((extract(epoch FROM least(greatest($2::timestamptz, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(least(greatest(a.exposed_at, a.assigned_at), $2::timestamptz), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint / 86400000000, $3::integer) AS completed_days, count(*) AS exposed
FROM (
  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
  FROM assignment a
  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
  WHERE a.run_id = $1) a
WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) < $4::timestamptz
GROUP BY 1, 2, 3, 4
ORDER BY 1, 2, 3, 4;

-- $2 = visit, $3 = -336h0m0s, $5 = -1m0s, $6 = 24h0m0s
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
        NULL::integer AS without_value,
        NULL::integer AS corrected,
        NULL::integer AS cancelled,
        NULL::integer AS without_order,
        NULL::integer AS out_of_range,
        sum(CASE WHEN fate = 'counts' THEN events END) AS volume,
        sum(CASE WHEN fate = 'counts' AND unsigned THEN events END) AS unsigned
      FROM (
        SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, period, unsigned,
          events, events AS valued, events AS value, events AS magnitude, scale
        FROM (SELECT *, timing AS fate FROM (
            SELECT unit_key, treatment, timing, too_large, unsigned, period, scale,
              count(*)::integer AS events, count(value)::integer AS valued, sum(digits) AS digits, sum(abs(digits)) AS magnitude
            FROM (
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $5::interval THEN 'before' WHEN occurred_at >= exposed + $6::interval THEN 'outside' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, CASE WHEN (extract(epoch FROM least(greatest(greatest(exposed, occurred_at), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(exposed, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint / 86400000000 < least((extract(epoch FROM least(greatest($7::timestamptz, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(least(exposed, $7::timestamptz), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint / 86400000000, $8::integer) THEN (extract(epoch FROM least(greatest(greatest(exposed, occurred_at), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(exposed, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint / 86400000000 END AS period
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
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $4::jsonb)) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;
