-- $2 = rounds, $3 = -2160h0m0s, $4 = value, $5 = value, $8 = -2160h0m0s, $9 = -24h0m0s, $10 = -336h0m0s
SELECT treatment AS cell, 0 AS period, concat_ws(',', sum(z0), sum(z1), sum(z2), sum(z3), sum(z4), sum(z5), sum(z0 * z0), sum(z0 * z1), sum(z0 * z2), sum(z0 * z3), sum(z0 * z4), sum(z0 * z5), sum(z1 * z1), sum(z1 * z2), sum(z1 * z3), sum(z1 * z4), sum(z1 * z5), sum(z2 * z2), sum(z2 * z3), sum(z2 * z4), sum(z2 * z5), sum(z3 * z3), sum(z3 * z4), sum(z3 * z5), sum(z4 * z4), sum(z4 * z5), sum(z5 * z5)) AS moments
FROM (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
    SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
      count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $10::interval) AS recent
    FROM (
      SELECT unit_key, treatment, exposed, occurred_at, true AS is_counted, floor(least(greatest(coalesce(value, 0), -20000000), 20000000) * 100)::bigint AS amount
      FROM (
        SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $8::interval THEN 'outside' WHEN occurred_at >= exposed + $9::interval THEN 'outside' ELSE 'counts' END AS timing,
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
          WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval AND (CASE WHEN coalesce((CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
                    ELSE e.properties ->> $5::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')) ~ $6::text THEN left(coalesce((CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
                      ELSE e.properties ->> $5::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')), 60)::float8 END > $7::float8)) seen) timed WHERE timing = 'counts') earlier
    GROUP BY unit_key, treatment, exposed) totals) history
WHERE true
GROUP BY 1, 2;

-- $2 = rounds, $3 = -336h0m0s, $4 = -1m0s, $5 = rounds, $6 = -336h0m0s, $7 = value, $8 = value, $11 = -1m0s, $12 = rounds, $13 = -336h0m0s, $14 = value, $15 = value, $18 = -1m0s, $19 = rounds, $20 = -336h0m0s, $21 = value, $22 = value, $25 = -1m0s
SELECT period, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(amount), 0)::text AS sum, coalesce(sum(amount * amount), 0)::text AS squares, count(*) FILTER (WHERE is_capped) AS capped,
  coalesce(sum(volume), 0)::text AS exact_volume, coalesce(sum(unsigned), 0)::text AS exact_unsigned,
  coalesce(sum(before_exposure), 0)::bigint AS before_exposure, coalesce(sum(after_stop), 0)::bigint AS after_stop, coalesce(sum(without_value), 0)::bigint AS without_value,
  coalesce(sum(corrected), 0)::bigint AS corrected, coalesce(sum(cancelled), 0)::bigint AS cancelled, coalesce(sum(without_order), 0)::bigint AS without_order,
  coalesce(sum(out_of_range), 0)::bigint AS out_of_range
FROM (
  SELECT *, CASE WHEN is_capped THEN 1 ELSE value END AS amount
  FROM (SELECT *, false AS is_capped FROM (
      SELECT unit_key, treatment, max(step)::text AS currency, true AS acted, 1::bigint AS counted, 0::numeric AS value,
        0 AS before_exposure, 0 AS after_stop, 0 AS without_value,
        0 AS corrected, 0 AS cancelled, 0 AS without_order,
        0 AS out_of_range, 0 AS period, 1 AS volume, bool_or(unsigned)::int AS unsigned
      FROM (WITH step1 AS (
          SELECT unit_key, treatment, min(exposed) AS exposed, min(occurred_at) AS reached, min(occurred_at) AS began, bool_and(unsigned) AS unsigned,
            (array_agg(e.id ORDER BY e.occurred_at, e.demand, e.id))[:1] AS used
          FROM (
            SELECT unit_key, treatment, exposed, occurred_at, id, unsigned, sum(weight) AS demand
            FROM (SELECT unit_key, treatment, exposed, occurred_at, id, unsigned, 0 AS weight FROM (SELECT * FROM (
                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id
                  FROM event e JOIN (
                    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                      greatest(a.exposed_at, a.assigned_at) AS exposed
                    FROM (SELECT *, unit_key AS id FROM (
                        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                        FROM assignment a
                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                        WHERE a.run_id = $1) s) a
                    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                  WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval) seen WHERE NOT late AND occurred_at >= exposed + $4::interval) own UNION ALL SELECT unit_key, treatment, exposed, occurred_at, id, unsigned, 2 FROM (SELECT * FROM (
                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id
                  FROM event e JOIN (
                    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                      greatest(a.exposed_at, a.assigned_at) AS exposed
                    FROM (SELECT *, unit_key AS id FROM (
                        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                        FROM assignment a
                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                        WHERE a.run_id = $1) s) a
                    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                  WHERE e.type = $5::text AND e.occurred_at >= a.exposed + $6::interval AND (CASE WHEN coalesce((CASE WHEN e.properties ->> $7::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $8::text) WHEN 'number' THEN trim_scale((e.properties -> $8::text)::numeric)::text
                            ELSE e.properties ->> $8::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')) ~ $9::text THEN left(coalesce((CASE WHEN e.properties ->> $7::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $8::text) WHEN 'number' THEN trim_scale((e.properties -> $8::text)::numeric)::text
                              ELSE e.properties ->> $8::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')), 60)::float8 END > $10::float8)) seen WHERE NOT late AND occurred_at >= exposed + $11::interval) later) wanted
            GROUP BY unit_key, treatment, exposed, occurred_at, id, unsigned HAVING min(weight) = 0) e
          GROUP BY unit_key, treatment), step2 AS (
          SELECT s.unit_key, s.treatment, s.exposed, greatest(s.reached, min(e.occurred_at)) AS reached, s.began, bool_and(e.unsigned) AS unsigned,
            array_cat(s.used, NULL::uuid[]) AS used
          FROM step1 s JOIN (SELECT * FROM (
              SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id
              FROM event e JOIN (
                SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                  greatest(a.exposed_at, a.assigned_at) AS exposed
                FROM (SELECT *, unit_key AS id FROM (
                    SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                    FROM assignment a
                    LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                    WHERE a.run_id = $1) s) a
                WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
              WHERE e.type = $12::text AND e.occurred_at >= a.exposed + $13::interval AND (CASE WHEN coalesce((CASE WHEN e.properties ->> $14::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $15::text) WHEN 'number' THEN trim_scale((e.properties -> $15::text)::numeric)::text
                        ELSE e.properties ->> $15::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')) ~ $16::text THEN left(coalesce((CASE WHEN e.properties ->> $14::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $15::text) WHEN 'number' THEN trim_scale((e.properties -> $15::text)::numeric)::text
                          ELSE e.properties ->> $15::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')), 60)::float8 END > $17::float8)) seen WHERE NOT late AND occurred_at >= exposed + $18::interval) e ON e.unit_key = s.unit_key AND e.treatment = s.treatment
          WHERE (e.occurred_at >= s.reached OR e.occurred_at = date_bin('1 second', s.reached, 'epoch')) AND array_position(s.used, e.id) IS NULL
          GROUP BY s.unit_key, s.treatment, s.exposed, s.reached, s.began, s.used) SELECT unit_key, treatment, 1 AS step, greatest(exposed, reached) AS entered, unsigned FROM step1 UNION ALL SELECT unit_key, treatment, 2 AS step, greatest(exposed, reached) AS entered, unsigned FROM step2) taken
      GROUP BY unit_key, treatment
      UNION ALL
      SELECT unit_key, treatment, NULL::text, false, 0, 0, before_exposure, after_stop, without_value,
        corrected, cancelled, without_order,
        out_of_range, 0, 0, 0
      FROM (
        SELECT unit_key, treatment,
          (CASE WHEN fate = 'before' THEN events END) AS before_exposure,
          NULL::integer AS after_stop,
          NULL::integer AS without_value,
          NULL::integer AS corrected,
          NULL::integer AS cancelled,
          NULL::integer AS without_order,
          NULL::integer AS out_of_range,
          (CASE WHEN fate = 'counts' THEN events END) AS volume,
          (CASE WHEN fate = 'counts' AND unsigned THEN events END) AS unsigned
        FROM (
          SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, period, unsigned,
            events, events AS valued, events AS value, events AS magnitude, scale
          FROM (SELECT *, timing AS fate FROM (
              SELECT unit_key, treatment, timing, too_large, unsigned, period, scale,
                count(*)::integer AS events, count(value)::integer AS valued, sum(digits) AS digits, sum(abs(digits)) AS magnitude
              FROM (
                SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $25::interval THEN 'before' ELSE 'counts' END AS timing,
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
                  WHERE e.type = $19::text AND e.occurred_at >= a.exposed + $20::interval AND (CASE WHEN coalesce((CASE WHEN e.properties ->> $21::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $22::text) WHEN 'number' THEN trim_scale((e.properties -> $22::text)::numeric)::text
                            ELSE e.properties ->> $22::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')) ~ $23::text THEN left(coalesce((CASE WHEN e.properties ->> $21::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $22::text) WHEN 'number' THEN trim_scale((e.properties -> $22::text)::numeric)::text
                              ELSE e.properties ->> $22::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')), 60)::float8 END > $24::float8)) seen) timed
              GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
        WHERE fate <> 'counts' OR cancelled
      ) tallied) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = value, $3 = value, $6 = rounds, $7 = -336h0m0s, $8 = -1m0s
SELECT count(*) AS events, count(*) FILTER (WHERE (CASE WHEN coalesce((CASE WHEN e.properties ->> $2::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $3::text) WHEN 'number' THEN trim_scale((e.properties -> $3::text)::numeric)::text
            ELSE e.properties ->> $3::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')) ~ $4::text THEN left(coalesce((CASE WHEN e.properties ->> $2::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $3::text) WHEN 'number' THEN trim_scale((e.properties -> $3::text)::numeric)::text
              ELSE e.properties ->> $3::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')), 60)::float8 END > $5::float8)) AS matching FROM (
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
  WHERE e.type = $6::text AND e.occurred_at >= a.exposed + $7::interval) e WHERE NOT late AND occurred_at >= exposed + $8::interval;

-- $2 = rounds, $3 = -336h0m0s, $4 = value, $5 = value, $8 = -336h0m0s, $9 = -1m0s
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
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $8::interval THEN 'before' WHEN occurred_at >= exposed + $9::interval THEN 'outside' ELSE 'counts' END AS timing,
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
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval AND (CASE WHEN coalesce((CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
                          ELSE e.properties ->> $5::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')) ~ $6::text THEN left(coalesce((CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
                            ELSE e.properties ->> $5::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')), 60)::float8 END > $7::float8)) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $4 = value, $5 = value, $6 = rounds, $7 = -336h0m0s, $8 = -1m0s
SELECT count(*) AS texts, count(text) AS known, count(DISTINCT currency) AS currencies, min(CASE WHEN text <> '' AND (CASE WHEN text ~ $2::text THEN left(text, 60)::float8 END > $3::float8) IS NULL THEN text END) AS example
FROM (SELECT DISTINCT coalesce((CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
          ELSE e.properties ->> $5::text END) COLLATE "C" END), regexp_replace(e.value::text, '[.]0$', '')) COLLATE "C" AS text, currency FROM (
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
