-- $2 = visit, $4 = -2160h0m0s, $6 = -2160h0m0s, $7 = -24h0m0s, $8 = -336h0m0s
SELECT treatment AS cell, 0 AS period, concat_ws(',', sum(z0), sum(z1), sum(z2), sum(z3), sum(z4), sum(z5), sum(z0 * z0), sum(z0 * z1), sum(z0 * z2), sum(z0 * z3), sum(z0 * z4), sum(z0 * z5), sum(z1 * z1), sum(z1 * z2), sum(z1 * z3), sum(z1 * z4), sum(z1 * z5), sum(z2 * z2), sum(z2 * z3), sum(z2 * z4), sum(z2 * z5), sum(z3 * z3), sum(z3 * z4), sum(z3 * z5), sum(z4 * z4), sum(z4 * z5), sum(z5 * z5)) AS moments
FROM (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
    SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
      count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $8::interval) AS recent
    FROM (
      SELECT unit_key, treatment, exposed, occurred_at, true AS is_counted, floor(least(greatest(coalesce(value, 0), -20000000), 20000000) * 100)::bigint AS amount
      FROM (
        SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $6::interval THEN 'outside' WHEN occurred_at >= exposed + $7::interval THEN 'outside' ELSE 'counts' END AS timing,
          (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
        FROM (
          SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
          FROM event e JOIN (
            SELECT a.id, a.unit_key, (a.treatment + 32 * width_bucket(a.version, $3::bigint[]) + 32768 * 0)::integer AS treatment,
              greatest(a.exposed_at, a.assigned_at) AS exposed
            FROM (SELECT *, unit_key AS id FROM (
                SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                FROM assignment a
                LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                WHERE a.run_id = $1) s) a
            WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
          WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $4::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $5::jsonb)) seen) timed WHERE timing = 'counts') earlier
    GROUP BY unit_key, treatment, exposed) totals) history
WHERE true
GROUP BY 1, 2;

-- $2 = visit, $4 = -336h0m0s, $6 = -1m0s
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
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $6::interval THEN 'before' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
              FROM (
                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                FROM event e JOIN (
                  SELECT a.id, a.unit_key, (a.treatment + 32 * width_bucket(a.version, $3::bigint[]) + 32768 * 0)::integer AS treatment,
                    greatest(a.exposed_at, a.assigned_at) AS exposed
                  FROM (SELECT *, unit_key AS id FROM (
                      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                      FROM assignment a
                      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                      WHERE a.run_id = $1) s) a
                  WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $4::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $5::jsonb)) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = visit, $4 = -336h0m0s, $6 = -336h0m0s, $7 = -1m0s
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
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $6::interval THEN 'before' WHEN occurred_at >= exposed + $7::interval THEN 'outside' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
              FROM (
                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                FROM event e JOIN (
                  SELECT a.id, a.unit_key, (a.treatment + 32 * width_bucket(a.version, $3::bigint[]) + 32768 * 0)::integer AS treatment,
                    greatest(a.exposed_at, a.assigned_at) AS exposed
                  FROM (SELECT *, unit_key AS id FROM (
                      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                      FROM assignment a
                      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                      WHERE a.run_id = $1) s) a
                  WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $4::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $5::jsonb)) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $4 = device, $5 = device, $6 = visit, $8 = -336h0m0s, $9 = -1m0s
SELECT count(*) AS texts, count(text) AS known, count(DISTINCT currency) AS currencies, min(CASE WHEN text <> '' AND NOT (nullif(text, '') = ANY ($2::text[])) AND translate(trim(text), 'ABCDEFGHIJKLMNOPQRSTUVWXYZ', 'abcdefghijklmnopqrstuvwxyz') = ANY ($3::text[]) THEN text END) AS example
FROM (SELECT DISTINCT (CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
        ELSE e.properties ->> $5::text END) COLLATE "C" END) COLLATE "C" AS text, currency FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32 * width_bucket(a.version, $7::bigint[]) + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
    WHERE e.type = $6::text AND e.occurred_at >= a.exposed + $8::interval AND NOT (e.sender IS NOT DISTINCT FROM 3)) e WHERE NOT late AND occurred_at >= exposed + $9::interval) listed;

-- $3 = visit, $5 = -336h0m0s, $6 = -24h0m0s, $7 = -1m0s
SELECT unit.cell, count(*) AS units, count(early.unit_key) AS matching
FROM (SELECT a.unit_key, (a.treatment + 32 * width_bucket(a.version, $2::bigint[]))::smallint AS cell FROM (
    SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
    FROM assignment a
    LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
    WHERE a.run_id = $1) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) unit
LEFT JOIN (
  SELECT DISTINCT unit_key FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32 * width_bucket(a.version, $4::bigint[]) + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
    WHERE e.type = $3::text AND e.occurred_at >= a.exposed + $5::interval) seen
  WHERE occurred_at >= exposed + $6::interval AND occurred_at < exposed + $7::interval
) early ON early.unit_key = unit.unit_key
GROUP BY 1;
