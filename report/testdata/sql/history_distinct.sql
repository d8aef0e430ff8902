-- $2 = level, $3 = level, $4 = rounds, $5 = -336h0m0s, $6 = -1m0s, $8 = rounds, $9 = -2160h0m0s, $10 = -2160h0m0s, $11 = -24h0m0s, $13 = -336h0m0s
SELECT period, sign, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(amount), 0)::text AS sum, coalesce(sum(amount * amount), 0)::text AS squares, count(*) FILTER (WHERE is_capped) AS capped,
  coalesce(sum(volume), 0)::text AS exact_volume, coalesce(sum(unsigned), 0)::text AS exact_unsigned,
  coalesce(sum(before_exposure), 0)::bigint AS before_exposure, coalesce(sum(after_stop), 0)::bigint AS after_stop, coalesce(sum(without_value), 0)::bigint AS without_value,
  coalesce(sum(corrected), 0)::bigint AS corrected, coalesce(sum(cancelled), 0)::bigint AS cancelled, coalesce(sum(without_order), 0)::bigint AS without_order,
  coalesce(sum(out_of_range), 0)::bigint AS out_of_range,
  concat_ws(',', coalesce(sum(amount * z0), 0)::text, coalesce(sum(amount * z1), 0)::text, coalesce(sum(amount * z2), 0)::text, coalesce(sum(amount * z3), 0)::text, coalesce(sum(amount * z4), 0)::text, coalesce(sum(amount * z5), 0)::text) AS with_value
FROM (
  SELECT *, CASE WHEN is_capped THEN 1 ELSE value END AS amount
  FROM (SELECT *, false AS is_capped FROM (
      SELECT unit.*, z0, z1, z2, z3, z4, z5
      FROM (
        SELECT *, CASE sign WHEN 1 THEN begins ELSE ends END AS period
        FROM (
          SELECT unit_key, treatment, currency, bool_or(acted) OVER past AS acted, sum(counted) OVER past AS counted, sum(value) OVER past AS value,
            0 AS before_exposure, 0 AS after_stop, 0 AS without_value,
            0 AS corrected, 0 AS cancelled, 0 AS without_order,
            0 AS out_of_range, sum(volume) OVER past AS volume, 0 AS unsigned, period AS begins, lead(period) OVER past AS ends
          FROM (
            SELECT unit_key, treatment, currency, period, bool_or(acted) AS acted,
              sum(events) FILTER (WHERE fate = 'counts') AS counted, coalesce(sum(value) FILTER (WHERE fate = 'counts'), 0) AS value, coalesce(sum(magnitude) FILTER (WHERE fate = 'counts'), 0) AS volume
            FROM (
              SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, period, unsigned,
                events, events AS valued, digits AS value, magnitude AS magnitude, scale
              FROM (SELECT *, timing AS fate FROM (
                  SELECT unit_key, treatment, timing, too_large, unsigned, period, scale,
                    count(*)::integer AS events, count(value)::integer AS valued, sum((is_new::int::numeric)) AS digits, sum(abs((is_new::int::numeric))) AS magnitude
                  FROM (
                    SELECT *, (timing = 'counts') AND 1 = row_number() OVER (PARTITION BY unit_key, (timing = 'counts'), property ORDER BY occurred_at, unsigned) AS is_new
                    FROM (
                      SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $6::interval THEN 'before' ELSE 'counts' END AS timing,
                        (abs(coalesce(value, 0)) > 1e+19) AS too_large, width_bucket(greatest(exposed, occurred_at), $7::timestamptz[]) AS period
                      FROM (SELECT *, NULL::float8 AS value, 0 AS digits, 0 AS scale FROM (
                          SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, (CASE WHEN e.properties ->> $2::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $3::text) WHEN 'number' THEN trim_scale((e.properties -> $3::text)::numeric)::text
                                ELSE e.properties ->> $3::text END) COLLATE "C" END) AS property
                          FROM event e JOIN (
                            SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                              greatest(a.exposed_at, a.assigned_at) AS exposed
                            FROM (SELECT *, unit_key AS id FROM (
                                SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                FROM assignment a
                                LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                WHERE a.run_id = $1) s) a
                            WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                          WHERE e.type = $4::text AND e.occurred_at >= a.exposed + $5::interval) described WHERE property <> '') seen) repeated) timed
                  GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
            WHERE fate IN ('counts', 'other', 'pair')
            GROUP BY unit_key, treatment, currency, period
          ) did
          WINDOW past AS (PARTITION BY unit_key, treatment, currency ORDER BY period)) did, (VALUES (1), (-1)) change (sign)
        WHERE (sign = 1 OR ends IS NOT NULL) AND begins IS DISTINCT FROM ends) unit FULL JOIN (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
          SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
            count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $13::interval) AS recent
          FROM (
            SELECT unit_key, treatment, exposed, occurred_at, true AS is_counted, floor(least(greatest(coalesce(value, 0), -20000000), 20000000) * 100)::bigint AS amount
            FROM (
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $10::interval THEN 'outside' WHEN occurred_at >= exposed + $11::interval THEN 'outside' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, width_bucket(greatest(exposed, occurred_at), $12::timestamptz[]) AS period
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
                WHERE e.type = $8::text AND e.occurred_at >= a.exposed + $9::interval) seen) timed WHERE timing = 'counts') earlier
          GROUP BY unit_key, treatment, exposed) totals) history ON history.unit_key = unit.unit_key
      WHERE coalesce(unit.treatment, -1) >= 0) unit) unit
) unit
GROUP BY period, sign, treatment, currency, is_capped;
