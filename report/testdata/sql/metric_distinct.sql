-- $2 = level, $3 = level, $4 = rounds, $5 = -336h0m0s, $6 = -1m0s, $7 = rounds, $8 = -2160h0m0s, $9 = -2160h0m0s, $10 = -24h0m0s, $11 = -336h0m0s
SELECT period, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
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
        SELECT unit_key, treatment, period, currency, bool_or(acted) AS acted,
          sum(CASE WHEN fate = 'counts' THEN events END)::bigint AS counted,
          coalesce(sum(CASE WHEN fate = 'counts' THEN value END), 0)::numeric AS value,
          sum(CASE WHEN fate = 'before' THEN events END) AS before_exposure,
          NULL::integer AS after_stop,
          NULL::integer AS without_value,
          NULL::integer AS corrected,
          NULL::integer AS cancelled,
          NULL::integer AS without_order,
          NULL::integer AS out_of_range,
          sum(CASE WHEN fate = 'counts' THEN magnitude END) AS volume,
          sum(CASE WHEN fate = 'counts' AND unsigned THEN magnitude END) AS unsigned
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
                    (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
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
        WHERE period IS NOT NULL
        GROUP BY unit_key, treatment, period, currency) unit FULL JOIN (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
          SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
            count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $11::interval) AS recent
          FROM (
            SELECT unit_key, treatment, exposed, occurred_at, true AS is_counted, floor(least(greatest(coalesce(value, 0), -20000000), 20000000) * 100)::bigint AS amount
            FROM (
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $9::interval THEN 'outside' WHEN occurred_at >= exposed + $10::interval THEN 'outside' ELSE 'counts' END AS timing,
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
                WHERE e.type = $7::text AND e.occurred_at >= a.exposed + $8::interval) seen) timed WHERE timing = 'counts') earlier
          GROUP BY unit_key, treatment, exposed) totals) history ON history.unit_key = unit.unit_key
      WHERE coalesce(unit.treatment, -1) >= 0) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = level, $3 = level, $4 = rounds, $5 = -336h0m0s, $6 = -1m0s
SELECT count(*) AS events, count(*) FILTER (WHERE (nullif((CASE WHEN e.properties ->> $2::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $3::text) WHEN 'number' THEN trim_scale((e.properties -> $3::text)::numeric)::text
            ELSE e.properties ->> $3::text END) COLLATE "C" END), '') IS NOT NULL)) AS matching FROM (
  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
  FROM event e JOIN (
    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
      greatest(a.exposed_at, a.assigned_at) AS exposed
    FROM (SELECT *, unit_key AS id FROM (
        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
        FROM assignment a
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1) s) a
    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
  WHERE e.type = $4::text AND e.occurred_at >= a.exposed + $5::interval) e WHERE NOT late AND occurred_at >= exposed + $6::interval;

-- $2 = level, $3 = level, $4 = rounds, $5 = -336h0m0s, $6 = -1m0s
SELECT text FROM (SELECT (CASE WHEN e.properties ->> $2::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $3::text) WHEN 'number' THEN trim_scale((e.properties -> $3::text)::numeric)::text
        ELSE e.properties ->> $3::text END) COLLATE "C" END) AS text FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
    WHERE e.type = $4::text AND e.occurred_at >= a.exposed + $5::interval) e WHERE NOT late AND occurred_at >= exposed + $6::interval AND (CASE WHEN e.properties ->> $2::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $3::text) WHEN 'number' THEN trim_scale((e.properties -> $3::text)::numeric)::text
        ELSE e.properties ->> $3::text END) COLLATE "C" END) IS NOT NULL) listed GROUP BY text ORDER BY count(*) DESC, text COLLATE "C" LIMIT 1000;

-- $1 = level
SELECT EXISTS (SELECT FROM attribute_name WHERE name = $1);

-- $2 = rounds, $3 = -336h0m0s, $4 = -1m0s
SELECT text FROM (SELECT jsonb_object_keys(CASE jsonb_typeof(e.properties) WHEN 'object' THEN e.properties END) AS text FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
    WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval) e WHERE NOT late AND occurred_at >= exposed + $4::interval) listed GROUP BY text ORDER BY count(*) DESC, text COLLATE "C" LIMIT 1000;

-- $2 = level, $3 = level, $4 = rounds, $5 = -336h0m0s, $6 = -336h0m0s, $7 = -1m0s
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
        coalesce(sum(CASE WHEN fate = 'counts' THEN value END), 0)::numeric AS value,
        sum(CASE WHEN fate = 'before' THEN events END) AS before_exposure,
        NULL::integer AS after_stop,
        NULL::integer AS without_value,
        NULL::integer AS corrected,
        NULL::integer AS cancelled,
        NULL::integer AS without_order,
        NULL::integer AS out_of_range,
        sum(CASE WHEN fate = 'counts' THEN magnitude END) AS volume,
        sum(CASE WHEN fate = 'counts' AND unsigned THEN magnitude END) AS unsigned
      FROM (
        SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, period, unsigned,
          events, events AS valued, digits AS value, magnitude AS magnitude, scale
        FROM (SELECT *, timing AS fate FROM (
            SELECT unit_key, treatment, timing, too_large, unsigned, period, scale,
              count(*)::integer AS events, count(value)::integer AS valued, sum((is_new::int::numeric)) AS digits, sum(abs((is_new::int::numeric))) AS magnitude
            FROM (
              SELECT *, (timing = 'counts') AND 1 = row_number() OVER (PARTITION BY unit_key, (timing = 'counts'), property ORDER BY occurred_at, unsigned) AS is_new
              FROM (
                SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $6::interval THEN 'before' WHEN occurred_at >= exposed + $7::interval THEN 'outside' ELSE 'counts' END AS timing,
                  (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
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
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $4 = level, $5 = level, $6 = rounds, $7 = -336h0m0s, $8 = -1m0s
SELECT count(*) AS texts, count(text) AS known, count(DISTINCT currency) AS currencies, min(CASE WHEN text <> '' AND NOT (text = ANY ($2::text[])) AND translate(trim(text), 'ABCDEFGHIJKLMNOPQRSTUVWXYZ', 'abcdefghijklmnopqrstuvwxyz') = ANY ($3::text[]) THEN text END) AS example
FROM (SELECT DISTINCT (CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
        ELSE e.properties ->> $5::text END) COLLATE "C" END) COLLATE "C" AS text, currency FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
    WHERE e.type = $6::text AND e.occurred_at >= a.exposed + $7::interval) e WHERE NOT late AND occurred_at >= exposed + $8::interval) listed;
