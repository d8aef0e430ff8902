SELECT ((SELECT coalesce(sum(version), 0) FROM experiment) + (SELECT coalesce(sum(revision), 0) FROM run_need))::bigint;

SELECT set_config('plan_cache_mode', 'force_custom_plan', true), set_config('jit', 'off', true),
  set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true);

SELECT run_id, least(first, orders_since) FROM (SELECT run_id, min(assigned_at) AS first FROM assignment GROUP BY run_id) a LEFT JOIN run_need USING (run_id);

SELECT result, through FROM frozen_result WHERE run_id = $1;

SELECT EXISTS (SELECT FROM pg_class WHERE relname = 'kept_run' AND relnamespace = current_schema()::regnamespace);

SELECT now();

SELECT $1 + coalesce((SELECT revision FROM run_need WHERE run_id = $2), 0);

-- $2 = visit, $5 = -2160h0m0s, $7 = -2160h0m0s, $8 = -24h0m0s, $9 = -336h0m0s
SELECT treatment AS cell, 0 AS period, concat_ws(',', sum(z0), sum(z1), sum(z2), sum(z3), sum(z4), sum(z5), sum(z0 * z0), sum(z0 * z1), sum(z0 * z2), sum(z0 * z3), sum(z0 * z4), sum(z0 * z5), sum(z1 * z1), sum(z1 * z2), sum(z1 * z3), sum(z1 * z4), sum(z1 * z5), sum(z2 * z2), sum(z2 * z3), sum(z2 * z4), sum(z2 * z5), sum(z3 * z3), sum(z3 * z4), sum(z3 * z5), sum(z4 * z4), sum(z4 * z5), sum(z5 * z5)) AS moments
FROM (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
    SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
      count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $9::interval) AS recent
    FROM (
      SELECT unit_key, treatment, exposed, occurred_at, true AS is_counted, floor(least(greatest(coalesce(value, 0), -20000000), 20000000) * 100)::bigint AS amount
      FROM (
        SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $7::interval THEN 'outside' WHEN occurred_at >= exposed + $8::interval THEN 'outside' ELSE 'counts' END AS timing,
          (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
        FROM (
          SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, e.occurred_at > $4::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
          FROM event e JOIN (
            SELECT DISTINCT coalesce(x.reported_key, listed.id) AS id, listed.unit_key, listed.treatment, listed.exposed
            FROM (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (
                SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
                UNION ALL
                SELECT p.*, m.unit_key FROM (
                  SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
                  FROM (
                    SELECT m.person, a.assigned_at,
                      first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
                      CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
                    FROM alias m
                    JOIN assignment a ON a.unit_key = m.unit_key
                    LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                    WHERE a.run_id = $1
                    WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
                  ) merged
                  GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
              ) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AND greatest(a.exposed_at, a.assigned_at) <= $3::timestamptz) listed
            JOIN assignment a ON a.unit_key = listed.id AND a.run_id = $1
            JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE greatest(x.exposed_at, a.assigned_at) <= listed.exposed) a ON a.id = e.unit_key
          WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $5::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $6::jsonb)) seen) timed WHERE timing = 'counts') earlier
    GROUP BY unit_key, treatment, exposed) totals) history
WHERE true
GROUP BY 1, 2;

-- $2 = visit, $5 = -336h0m0s, $7 = -1m0s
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
        sum(CASE WHEN fate = 'after' THEN events END) AS after_stop,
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
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $7::interval THEN 'before' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
              FROM (
                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, e.occurred_at > $4::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                FROM event e JOIN (
                  SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                    greatest(a.exposed_at, a.assigned_at) AS exposed
                  FROM (
                    SELECT *, unit_key AS id FROM (
                      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                      FROM assignment a
                      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                      WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
                    UNION ALL
                    SELECT p.*, m.unit_key FROM (
                      SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
                      FROM (
                        SELECT m.person, a.assigned_at,
                          first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
                          CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
                        FROM alias m
                        JOIN assignment a ON a.unit_key = m.unit_key
                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                        WHERE a.run_id = $1
                        WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
                      ) merged
                      GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
                  ) a
                  WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AND greatest(a.exposed_at, a.assigned_at) <= $3::timestamptz) a ON a.id = e.unit_key
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $5::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $6::jsonb)) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = visit, $5 = -336h0m0s, $7 = -336h0m0s, $8 = -1m0s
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
        sum(CASE WHEN fate = 'after' THEN events END) AS after_stop,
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
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $7::interval THEN 'before' WHEN occurred_at >= exposed + $8::interval THEN 'outside' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
              FROM (
                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, e.occurred_at > $4::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                FROM event e JOIN (
                  SELECT DISTINCT coalesce(x.reported_key, listed.id) AS id, listed.unit_key, listed.treatment, listed.exposed
                  FROM (
                    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                      greatest(a.exposed_at, a.assigned_at) AS exposed
                    FROM (
                      SELECT *, unit_key AS id FROM (
                        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                        FROM assignment a
                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                        WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
                      UNION ALL
                      SELECT p.*, m.unit_key FROM (
                        SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
                        FROM (
                          SELECT m.person, a.assigned_at,
                            first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
                            CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
                          FROM alias m
                          JOIN assignment a ON a.unit_key = m.unit_key
                          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                          WHERE a.run_id = $1
                          WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
                        ) merged
                        GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
                    ) a
                    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AND greatest(a.exposed_at, a.assigned_at) <= $3::timestamptz) listed
                  JOIN assignment a ON a.unit_key = listed.id AND a.run_id = $1
                  JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE greatest(x.exposed_at, a.assigned_at) <= listed.exposed) a ON a.id = e.unit_key
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $5::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $6::jsonb)) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $4 = device, $5 = device, $6 = visit, $9 = -336h0m0s, $10 = -1m0s
SELECT count(*) AS texts, count(text) AS known, count(DISTINCT currency) AS currencies, min(CASE WHEN text <> '' AND NOT (nullif(text, '') = ANY ($2::text[])) AND translate(trim(text), 'ABCDEFGHIJKLMNOPQRSTUVWXYZ', 'abcdefghijklmnopqrstuvwxyz') = ANY ($3::text[]) THEN text END) AS example
FROM (SELECT DISTINCT (CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
        ELSE e.properties ->> $5::text END) COLLATE "C" END) COLLATE "C" AS text, currency FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, e.occurred_at > $8::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (
        SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
        UNION ALL
        SELECT p.*, m.unit_key FROM (
          SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
          FROM (
            SELECT m.person, a.assigned_at,
              first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
              CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
            FROM alias m
            JOIN assignment a ON a.unit_key = m.unit_key
            LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1
            WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
          ) merged
          GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
      ) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AND greatest(a.exposed_at, a.assigned_at) <= $7::timestamptz) a ON a.id = e.unit_key
    WHERE e.type = $6::text AND e.occurred_at >= a.exposed + $9::interval AND NOT (e.sender IS NOT DISTINCT FROM 3)) e WHERE NOT late AND occurred_at >= exposed + $10::interval) listed;

-- $3 = visit, $6 = -336h0m0s, $7 = -24h0m0s, $8 = -1m0s
SELECT unit.cell, count(*) AS units, count(early.unit_key) AS matching
FROM (SELECT a.unit_key, (a.treatment)::smallint AS cell FROM (SELECT * FROM (
      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
      FROM assignment a
      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s UNION ALL SELECT * FROM (
      SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
      FROM (
        SELECT m.person, a.assigned_at,
          first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
          CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
        FROM alias m
        JOIN assignment a ON a.unit_key = m.unit_key
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1
        WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
      ) merged
      GROUP BY person, treatment, version) p) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AND greatest(a.exposed_at, a.assigned_at) <= $2::timestamptz) unit
LEFT JOIN (
  SELECT DISTINCT unit_key FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, e.occurred_at > $5::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned
    FROM event e JOIN (
      SELECT DISTINCT coalesce(x.reported_key, listed.id) AS id, listed.unit_key, listed.treatment, listed.exposed
      FROM (
        SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
          greatest(a.exposed_at, a.assigned_at) AS exposed
        FROM (
          SELECT *, unit_key AS id FROM (
            SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
            FROM assignment a
            LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
          UNION ALL
          SELECT p.*, m.unit_key FROM (
            SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
            FROM (
              SELECT m.person, a.assigned_at,
                first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
                CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
              FROM alias m
              JOIN assignment a ON a.unit_key = m.unit_key
              LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
              WHERE a.run_id = $1
              WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
            ) merged
            GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
        ) a
        WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AND greatest(a.exposed_at, a.assigned_at) <= $4::timestamptz) listed
      JOIN assignment a ON a.unit_key = listed.id AND a.run_id = $1
      JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE greatest(x.exposed_at, a.assigned_at) <= listed.exposed) a ON a.id = e.unit_key
    WHERE e.type = $3::text AND e.occurred_at >= a.exposed + $6::interval) seen
  WHERE occurred_at >= exposed + $7::interval AND occurred_at < exposed + $8::interval
) early ON early.unit_key = unit.unit_key
GROUP BY 1;

-- $3 = visit, $6 = -336h0m0s, $7 = -1m0s
SELECT unit.cell, active.unit_key IS NOT NULL AS has_event, count(*) AS units, count(m.person) AS matching
FROM (SELECT a.unit_key, (a.treatment)::smallint AS cell FROM (SELECT * FROM (
      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
      FROM assignment a
      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s UNION ALL SELECT * FROM (
      SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
      FROM (
        SELECT m.person, a.assigned_at,
          first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
          CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
        FROM alias m
        JOIN assignment a ON a.unit_key = m.unit_key
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1
        WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
      ) merged
      GROUP BY person, treatment, version) p) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AND greatest(a.exposed_at, a.assigned_at) <= $2::timestamptz) unit
LEFT JOIN alias m ON m.unit_key = unit.unit_key
LEFT JOIN (
  SELECT DISTINCT unit_key FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, e.occurred_at > $5::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (
        SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
        UNION ALL
        SELECT p.*, m.unit_key FROM (
          SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
          FROM (
            SELECT m.person, a.assigned_at,
              first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
              CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
            FROM alias m
            JOIN assignment a ON a.unit_key = m.unit_key
            LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1
            WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
          ) merged
          GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
      ) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AND greatest(a.exposed_at, a.assigned_at) <= $4::timestamptz) a ON a.id = e.unit_key
    WHERE e.type = $3::text AND e.occurred_at >= a.exposed + $6::interval) seen WHERE NOT late AND occurred_at >= exposed + $7::interval
) active ON active.unit_key = unit.unit_key
GROUP BY 1, 2;

INSERT INTO frozen_result AS stored (run_id, through, result) VALUES ($1, $2, $3)
ON CONFLICT (run_id) DO UPDATE SET through = excluded.through, result = excluded.result WHERE stored.through < excluded.through;

INSERT INTO moved_month (month, opened, events, checksum, prepared_for) SELECT name, now(), 0, 0, $2 FROM unnest($1::text[]) name
ON CONFLICT (month) DO UPDATE SET opened = excluded.opened, prepared_for = excluded.prepared_for;

SELECT $1 > greatest(max(opened), now() - interval '1 hour') FROM moved_month;

SELECT ceil(max(heap_bytes) / current_setting('block_size')::float8 / $1)::bigint FROM event_partition;

SELECT month, events, checksum FROM moved_month WHERE events > 0 ORDER BY month;

SELECT month, count(*), mod(sum(hash), 1152921504606846976)::bigint
FROM (SELECT to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') AS month, ('x' || left(encode(sha256(convert_to(array_to_string(ARRAY[e.id::text, e.type,
                to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
                coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
                coalesce(e.order_id, ''), coalesce(CASE WHEN num_nonnulls(e.sender, e.created_at, e.valid_from, e.valid_until, e.id_origin) = 0 THEN e.properties ELSE coalesce(e.properties, '{}') ||
                  jsonb_strip_nulls(jsonb_build_object('(sender)', e.sender, '(created_at)', to_char(e.created_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), '(valid_from)', to_char(e.valid_from AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), '(valid_until)', to_char(e.valid_until AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), '(id_origin)', e.id_origin)) END::text, ''), e.unit_key::text], E'\t'), 'UTF8')), 'hex'), 15))::bit(60)::bigint AS hash FROM event e WHERE e.ctid >= $1::text::tid AND e.ctid < $2::text::tid AND e.occurred_at < $3) event
GROUP BY month
ORDER BY month;

-- $4 = 1m0s
SELECT x.run_id, min(e.occurred_at) AS since
FROM (SELECT e.unit_key, e.occurred_at, later.occurred_at AS corrected_at FROM event e
  CROSS JOIN LATERAL (
    SELECT id, occurred_at FROM event
    WHERE unit_key = ANY (ARRAY(SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = e.unit_key) || e.unit_key) AND order_id = e.order_id AND type = e.type AND items_total >= 0
      AND occurred_at >= (date_trunc('month', e.occurred_at AT TIME ZONE 'UTC') + interval '1 month') AT TIME ZONE 'UTC'
      OFFSET 0
  ) later
  WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND e.items_total >= 0 AND e.ctid >= $1::text::tid AND e.ctid < $2::text::tid AND e.occurred_at < $3 OFFSET 0) e
CROSS JOIN LATERAL (SELECT run_id, exposed_at FROM exposure WHERE unit_key = ANY (ARRAY(SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = e.unit_key) || e.unit_key) OFFSET 0) x
WHERE x.exposed_at BETWEEN e.occurred_at AND e.corrected_at + $4::interval
  AND NOT EXISTS (SELECT FROM run_need n WHERE n.run_id = x.run_id AND date_trunc('month', n.orders_since, 'UTC') <= e.occurred_at)
GROUP BY x.run_id;

SELECT ARRAY[e.id::text, coalesce(u.type, ''), coalesce(u.id, ''), e.type,
  to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
  coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
  coalesce(e.order_id, ''), coalesce(CASE WHEN num_nonnulls(e.sender, e.created_at, e.valid_from, e.valid_until, e.id_origin) = 0 THEN e.properties ELSE coalesce(e.properties, '{}') ||
    jsonb_strip_nulls(jsonb_build_object('(sender)', e.sender, '(created_at)', to_char(e.created_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), '(valid_from)', to_char(e.valid_from AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), '(valid_until)', to_char(e.valid_until AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), '(id_origin)', e.id_origin)) END::text, ''), e.unit_key::text]
FROM event e
LEFT JOIN unit u ON u.key = e.unit_key
WHERE e.ctid >= $1::text::tid AND e.ctid < $2::text::tid AND to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') = ANY ($3::text[]);

-- $4 = 1m0s
INSERT INTO run_need AS stored (run_id, orders_since)
SELECT x.run_id, min(e.occurred_at) AS since
FROM (SELECT e.unit_key, e.occurred_at, later.occurred_at AS corrected_at FROM event e
  CROSS JOIN LATERAL (
    SELECT id, occurred_at FROM event
    WHERE unit_key = ANY (ARRAY(SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = e.unit_key) || e.unit_key) AND order_id = e.order_id AND type = e.type AND items_total >= 0
      AND occurred_at >= (date_trunc('month', e.occurred_at AT TIME ZONE 'UTC') + interval '1 month') AT TIME ZONE 'UTC'
      OFFSET 0
  ) later
  WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND e.items_total >= 0 AND e.ctid >= $1::text::tid AND e.ctid < $2::text::tid AND e.occurred_at < $3 OFFSET 0) e
CROSS JOIN LATERAL (SELECT run_id, exposed_at FROM exposure WHERE unit_key = ANY (ARRAY(SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = e.unit_key) || e.unit_key) OFFSET 0) x
WHERE x.exposed_at BETWEEN e.occurred_at AND e.corrected_at + $4::interval
  AND NOT EXISTS (SELECT FROM run_need n WHERE n.run_id = x.run_id AND date_trunc('month', n.orders_since, 'UTC') <= e.occurred_at)
GROUP BY x.run_id
ON CONFLICT (run_id) DO UPDATE SET orders_since = least(stored.orders_since, excluded.orders_since), revision = stored.revision + 1;

SELECT set_config('plan_cache_mode', 'force_custom_plan', true), set_config('jit', 'off', true),
  set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true), set_config('xpd.moves_out', 'on', true);

WITH removed AS (
  DELETE FROM event e WHERE e.ctid >= $1::text::tid AND e.ctid < $2::text::tid AND to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') = ANY ($3::text[])
  RETURNING to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') AS month, ('x' || left(encode(sha256(convert_to(array_to_string(ARRAY[e.id::text, e.type,
                to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
                coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
                coalesce(e.order_id, ''), coalesce(CASE WHEN num_nonnulls(e.sender, e.created_at, e.valid_from, e.valid_until, e.id_origin) = 0 THEN e.properties ELSE coalesce(e.properties, '{}') ||
                  jsonb_strip_nulls(jsonb_build_object('(sender)', e.sender, '(created_at)', to_char(e.created_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), '(valid_from)', to_char(e.valid_from AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), '(valid_until)', to_char(e.valid_until AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), '(id_origin)', e.id_origin)) END::text, ''), e.unit_key::text], E'\t'), 'UTF8')), 'hex'), 15))::bit(60)::bigint AS hash, e.*
),
  listed AS (
  INSERT INTO removed_event (month, ids, hashes, void_types, senders, sent_at)
  SELECT month, array_agg(id), array_agg(('x' || left(md5(ROW(e.unit_key, e.type, extract(epoch FROM e.occurred_at), e.value, e.items_total, nullif(e.discounts, 0),
              e.currency, e.order_id, nullif(e.properties, '{}'))::text), 8))::bit(32)::integer), array_agg(CASE WHEN type LIKE '(%' THEN type END), array_agg(nullif(sender, 1)),
    array_agg(CASE WHEN order_id IS NOT NULL THEN coalesce(created_at, received_at) END)
  FROM (SELECT *, row_number() OVER () / 2000 AS chunk FROM removed) e
  GROUP BY chunk, month
  ORDER BY chunk
), bounded AS (
  UPDATE moved_month m SET listed = listed + e.events, first_at = least(first_at, e.earliest), last_at = greatest(last_at, e.latest), removed_at = now()
  FROM (SELECT month, count(*) AS events, min(occurred_at) AS earliest, max(occurred_at) AS latest FROM removed GROUP BY month) e
  WHERE m.month = e.month
), orders AS (
  INSERT INTO removed_order (hash, month, is_anonymous)
  SELECT coalesce(md5(convert_to(u.type || ' ' || e.order_id, 'UTF8')), e.order_id)::uuid, e.month, u.key IS NULL
  FROM removed e LEFT JOIN unit u ON u.key = e.unit_key
  WHERE e.type = 'purchase' AND e.items_total >= 0 AND e.order_id IS NOT NULL
    AND (u.key IS NOT NULL OR (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL) AND e.order_id ~ '^[0-9a-f]{32}$')
  ON CONFLICT DO NOTHING
), split AS (
  INSERT INTO split_order (event_id, occurred_at, month)
  SELECT later.id, later.occurred_at, e.month
  FROM removed e
  CROSS JOIN LATERAL (
    SELECT id, occurred_at FROM event
    WHERE unit_key = ANY (ARRAY(SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = e.unit_key) || e.unit_key) AND order_id = e.order_id AND type = e.type AND items_total >= 0
      AND occurred_at >= (date_trunc('month', e.occurred_at AT TIME ZONE 'UTC') + interval '1 month') AT TIME ZONE 'UTC'
      OFFSET 0
  ) later
  WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND e.items_total >= 0
  ON CONFLICT DO NOTHING
)
SELECT month, count(*), mod(sum(hash), 1152921504606846976)::bigint FROM removed GROUP BY month ORDER BY month;

UPDATE moved_month m SET events = m.events + moved.events, checksum = (m.checksum + moved.checksum) & (1::bigint << 60) - 1
FROM unnest($1::text[], $2::bigint[], $3::bigint[]) moved (month, events, checksum)
WHERE m.month = moved.month AND m.opened > now() - $4::text::interval
RETURNING m.prepared_for IS NOT DISTINCT FROM ((SELECT coalesce(sum(version), 0) FROM experiment) + (SELECT coalesce(sum(revision), 0) FROM run_need))::bigint;

SELECT count(DISTINCT (e.unit_key, e.order_id)), array_agg(DISTINCT e.month)
FROM (
  SELECT e.unit_key, e.order_id, s.month FROM split_order s
  CROSS JOIN LATERAL (SELECT unit_key, order_id FROM event WHERE id = s.event_id AND type = 'purchase' OFFSET 0) e
  WHERE s.occurred_at BETWEEN $3 AND $4
  UNION ALL
  SELECT e.unit_key, e.order_id, o.month
  FROM event e TABLESAMPLE SYSTEM (least(100, 100.0 * 20000 * 8192 / greatest(1, (SELECT sum(heap_bytes)::bigint FROM event_partition)))) REPEATABLE (1)
  CROSS JOIN LATERAL (SELECT type FROM unit WHERE key = e.unit_key OFFSET 0) u
  CROSS JOIN LATERAL (SELECT month FROM removed_order WHERE hash = md5(convert_to(u.type || ' ' || e.order_id, 'UTF8'))::uuid OFFSET 0) o
  WHERE EXISTS (SELECT FROM removed_order) AND e.type = 'purchase' AND e.order_id IS NOT NULL AND e.items_total >= 0 AND e.valid_from IS NULL
    AND e.occurred_at BETWEEN $3 AND $4 AND o.month < to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM')
    OFFSET 0
) e
WHERE e.month = ANY ($2::text[]) AND ($1 = 0 OR EXISTS (SELECT FROM exposure WHERE run_id = $1 AND unit_key = ANY (ARRAY(SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = e.unit_key) || e.unit_key) OFFSET 0));

-- $2 = 5m0s, $4 = -1m0s
WITH refund AS MATERIALIZED (
  SELECT e.order_id, coalesce(m.person, e.unit_key) AS person, e.items_total < 0 AS is_refund, (
    SELECT min(own.occurred_at) FROM event own
    WHERE own.unit_key = e.unit_key AND own.order_id = e.order_id AND own.type = 'purchase' AND own.items_total > 0) AS placed_at
  FROM event e TABLESAMPLE SYSTEM (least(100, 100.0 * 20000 * 8192 / greatest(1, (SELECT sum(heap_bytes)::bigint FROM event_partition)))) REPEATABLE (1) LEFT JOIN alias m ON m.unit_key = e.unit_key
  WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND coalesce(e.sender, 1) = 1 AND e.occurred_at >= $3::timestamptz AND NOT (false) AND e.items_total <= 0
)
SELECT count(*) AS orders FROM (
  SELECT total.order_id FROM (
    SELECT * FROM (
      SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.order_id, e.items_total
      FROM event e JOIN (
        SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
          greatest(a.exposed_at, a.assigned_at) AS exposed
        FROM (SELECT p.*, coalesce(m.unit_key, p.unit_key) AS id FROM (
            SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
              '2026-02-01T00:00:00Z'::timestamptz AS assigned_at, '2026-02-01T00:00:00Z'::timestamptz AS exposed_at
            FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
            WHERE e.type = 'purchase' AND (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-02-03T00:00:00Z'::timestamptz)
              AND e.occurred_at >= '2026-02-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-03T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-02-03T00:00:00Z'::timestamptz AND $1::integer IS NOT NULL
            GROUP BY 1) p LEFT JOIN alias m ON m.person = p.unit_key) a
        WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
      WHERE e.type = 'purchase') seen
    WHERE EXISTS (SELECT 1 FROM refund) AND (order_id IN (SELECT order_id FROM refund)) IS TRUE AND NOT late AND occurred_at >= exposed + $4::interval
  ) total FULL JOIN refund ON refund.order_id = total.order_id
  GROUP BY total.order_id
    HAVING count(DISTINCT total.unit_key) FILTER (WHERE total.items_total > 0) = 1 AND (
      bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND is_refund AND refund.placed_at IS NULL)
      OR bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND is_refund AND refund.placed_at BETWEEN total.occurred_at - $2::interval AND total.occurred_at + $2::interval) AND min(total.items_total) >= 0
      OR bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND NOT is_refund AND refund.placed_at IS NULL) AND NOT bool_or(total.items_total = 0))
) refunded;

SELECT count(*) AS units FROM (
  SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
    '2026-02-01T00:00:00Z'::timestamptz AS assigned_at, '2026-02-01T00:00:00Z'::timestamptz AS exposed_at
  FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
  WHERE e.type = 'purchase' AND (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-02-03T00:00:00Z'::timestamptz)
    AND e.occurred_at >= '2026-02-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-03T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-02-03T00:00:00Z'::timestamptz AND $1::integer IS NOT NULL
  GROUP BY 1) a;

-- $2 = -1m0s, $3 = 999.999ms, $4 = 999.999ms, $6 = 5m0s, $7 = 5m0s, $8 = 999.999ms, $9 = 5m0s, $10 = -1m0s
WITH counted AS MATERIALIZED (
  SELECT * FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
      e.items_total, e.discounts, e.currency, e.order_id, e.sender
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT p.*, coalesce(m.unit_key, p.unit_key) AS id FROM (
          SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
            '2026-02-01T00:00:00Z'::timestamptz AS assigned_at, '2026-02-01T00:00:00Z'::timestamptz AS exposed_at
          FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
          WHERE e.type = 'purchase' AND (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-02-03T00:00:00Z'::timestamptz)
            AND e.occurred_at >= '2026-02-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-03T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-02-03T00:00:00Z'::timestamptz AND $1::integer IS NOT NULL
          GROUP BY 1) p LEFT JOIN alias m ON m.person = p.unit_key) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
    WHERE e.type = 'purchase') seen
  WHERE NOT late AND occurred_at >= exposed + $2::interval
)
SELECT DISTINCT problem FROM (
  SELECT CASE
    WHEN bool_or(false) THEN 'late_states'
    WHEN count(valid_from) = 0 AND count(DISTINCT items_total) FILTER (WHERE items_total > 0) > 1 AND max(occurred_at) FILTER (WHERE items_total > 0) <= min(occurred_at) FILTER (WHERE items_total > 0) + $3::interval AND max(sequence_at) FILTER (WHERE items_total > 0) <= min(sequence_at) FILTER (WHERE items_total > 0) + $4::interval
    THEN 'line_items'
    WHEN bool_and(coalesce(discounts, 0) > items_total) FILTER (WHERE items_total > 0) THEN 'excess_discounts'
    WHEN count(*) FILTER (WHERE items_total < 0 AND order_id IS NOT NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) > count(DISTINCT (items_total, occurred_at)) FILTER (WHERE items_total < 0 AND order_id IS NOT NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) THEN 'repeated_refunds'
    WHEN min(items_total) FILTER (WHERE items_total >= 0 AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) = nullif(max(items_total) + sum(items_total) FILTER (WHERE items_total < 0), 0)
    AND order_id IS NOT NULL THEN 'net_totals'
    WHEN order_id IS NULL AND count(*) FILTER (WHERE (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) > 1 THEN 'repeated_purchases'
    END AS problem
  FROM counted
  GROUP BY unit_key, order_id, CASE WHEN order_id IS NULL THEN occurred_at END, CASE WHEN order_id IS NULL THEN items_total END, coalesce(sender, 1)
  UNION ALL
  SELECT 'stray_totals' AS problem
  FROM (SELECT * FROM counted WHERE items_total > 0) total FULL JOIN (
    SELECT *, count(*) OVER (PARTITION BY order_id) AS persons FROM (
      SELECT e.order_id, coalesce(m.person, e.unit_key) AS person, min(e.occurred_at) AS first_at, min(e.items_total) AS lowest, max(e.items_total) AS highest
      FROM event e TABLESAMPLE SYSTEM (least(100, 100.0 * 20000 * 8192 / greatest(1, (SELECT sum(heap_bytes)::bigint FROM event_partition)))) REPEATABLE (1) LEFT JOIN alias m ON m.unit_key = e.unit_key
      WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND coalesce(e.sender, 1) = 1 AND e.occurred_at >= $5::timestamptz AND NOT (false) AND e.items_total > 0 AND (e.order_id IN (SELECT order_id FROM counted)) IS TRUE
      GROUP BY 1, 2
    ) named
  ) other ON other.order_id = total.order_id AND other.persons <= 2 AND other.person <> total.unit_key
  GROUP BY total.order_id, total.unit_key
    HAVING count(DISTINCT other.person) = 1 AND min(other.first_at) >= min(total.occurred_at) - $6::interval
    AND NOT (bool_or(total.items_total = other.lowest) AND bool_or(total.items_total = other.highest))
  UNION ALL
  SELECT 'zero_totals' AS problem
  FROM (
    SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
      WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $10::interval THEN 'before'
      WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
      stands AND is_void AS cancelled
    FROM (
      SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
        bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
              OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
      FROM (
        SELECT *, CASE WHEN first_at <= earliest + $7::interval THEN first_at
          ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
          items_total >= 0 AND 1 = row_number() OVER (
            PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
          ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
            occurred_at >= latest - $7::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
        FROM (
          SELECT *, count(*) FILTER (WHERE came_first OR NOT overruled) OVER whole AS purchases,
            sum(items_total) FILTER (WHERE items_total < 0 AND NOT overruled) OVER same_currency AS refunds,
            sum(coalesce(discounts, 0)) FILTER (WHERE items_total < 0 AND NOT overruled) OVER same_currency AS refunded_discounts,
            min(occurred_at) FILTER (WHERE items_total >= 0 AND came_first) OVER whole AS first_at,
            min(occurred_at) FILTER (WHERE items_total >= 0 AND (came_first OR NOT overruled)) OVER whole AS earliest,
            max(occurred_at) FILTER (WHERE items_total >= 0 AND NOT overruled) OVER whole AS latest,
            max(sequence_at) FILTER (WHERE items_total >= 0 AND NOT overruled) OVER whole AS last_sent
          FROM (
            SELECT *, distrusted OR superseded AS overruled
            FROM (
              SELECT *, (sender > min(coalesce(sender, 1)) FILTER (WHERE items_total >= 0) OVER whole) IS TRUE AS distrusted,
                (items_total >= 0 AND sequence_at < max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole
                  OR items_total > 0 AND occurred_at + $8::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                  OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $9::interval) IS TRUE AS superseded,
                sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                  min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
              FROM (SELECT *, late AS is_late FROM (SELECT *, false AS out_of_range FROM (
                    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                      e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale
                    FROM event e JOIN (
                      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                        greatest(a.exposed_at, a.assigned_at) AS exposed
                      FROM (SELECT p.*, coalesce(m.unit_key, p.unit_key) AS id FROM (
                          SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
                            '2026-02-01T00:00:00Z'::timestamptz AS assigned_at, '2026-02-01T00:00:00Z'::timestamptz AS exposed_at
                          FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
                          WHERE e.type = 'purchase' AND (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-02-03T00:00:00Z'::timestamptz)
                            AND e.occurred_at >= '2026-02-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-03T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-02-03T00:00:00Z'::timestamptz AND $1::integer IS NOT NULL
                          GROUP BY 1) p LEFT JOIN alias m ON m.person = p.unit_key) a
                      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
                    WHERE e.type = 'purchase') e) dated) sent
              WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
            ) marked) seen
          WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
        ) timed) ranked
      WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) judged
  WHERE fate = 'counts' AND stands AND NOT cancelled
    HAVING count(*) FILTER (WHERE items_total = 0 AND order_id IS NOT NULL) BETWEEN 1 AND count(*) FILTER (WHERE items_total > 0)
) examined WHERE problem IS NOT NULL ORDER BY 1;

SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true);

SELECT pg_advisory_xact_lock(7300128440);

SELECT pg_advisory_xact_lock_shared(7300128438);

SELECT id, received_at FROM event WHERE id = ANY ($1::uuid[]);

UPDATE event SET id = later.new_id, created_at = CASE WHEN created_at > later.first_at THEN created_at END
FROM unnest($1::uuid[], $2::uuid[], $3::timestamptz[]) later (old_id, new_id, first_at) WHERE id = later.old_id;

WITH parsed AS (
  SELECT DISTINCT ON (id) no, (r ->> 0)::uuid AS id, r ->> 1 AS unit_type, r ->> 2 AS unit_id, r ->> 3 AS type,
    (r ->> 4)::timestamptz AS occurred_at, (r ->> 5)::timestamptz AS received_at, nullif(r ->> 6, '')::float8 AS value,
    nullif(r ->> 7, '')::bigint AS items_total, nullif(r ->> 8, '')::bigint AS discounts, nullif(r ->> 9, '') AS currency,
    nullif(r ->> 10, '') AS order_id, nullif(r ->> 11, '')::jsonb AS properties, (r ->> 12)::uuid AS unit_key
  FROM jsonb_array_elements($1::jsonb) WITH ORDINALITY sent (r, no)
  ORDER BY id, no
), archived AS (
  SELECT *, (properties ->> '(sender)')::int2 AS sender, (properties ->> '(created_at)')::timestamptz AS created_at, (properties ->> '(valid_from)')::timestamptz AS valid_from, (properties ->> '(valid_until)')::timestamptz AS valid_until, (properties ->> '(id_origin)')::int2 AS id_origin,
    nullif(properties - ARRAY['(sender)', '(created_at)', '(valid_from)', '(valid_until)', '(id_origin)'], '{}') AS own_properties, to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') AS month,
    EXISTS (SELECT FROM event WHERE id = e.id OFFSET 0) AS is_stored,
    received_at <= (SELECT latest FROM erasure_state) AND received_at <= erased_at(unit_key) AS is_erased
  FROM parsed e
), units AS (
  INSERT INTO unit (key, type, id) SELECT DISTINCT unit_key, unit_type, unit_id FROM archived WHERE unit_type <> '' AND NOT is_erased AND NOT is_stored
  ORDER BY 1
  ON CONFLICT DO NOTHING
), inserted AS (
  INSERT INTO event_intake (id, unit_key, type, occurred_at, received_at, value, items_total, discounts, currency, order_id, properties, sender, created_at, valid_from, valid_until, id_origin)
  SELECT id, unit_key, type, occurred_at, received_at, value, items_total, discounts, currency, order_id, own_properties, sender, created_at, valid_from, valid_until, id_origin
  FROM archived WHERE NOT is_stored AND NOT is_erased
  ORDER BY id
  ON CONFLICT DO NOTHING
  RETURNING id
), anonymized AS (
  DELETE FROM erased_event x USING archived a WHERE x.id = a.id AND x.received_at = a.received_at AND a.unit_type = '' AND NOT a.is_stored
), skipped AS (
  INSERT INTO erased_event (id, erased_at, received_at, month)
  SELECT id, erased_at(unit_key), received_at, month FROM archived WHERE is_erased AND NOT is_stored
  ON CONFLICT DO NOTHING
  RETURNING id
), reverted AS (
  UPDATE event e SET (type, occurred_at, received_at, sender, created_at, unit_key, value, items_total, discounts, currency, order_id, properties) = (
      CASE WHEN e.type LIKE '(%' THEN e.type ELSE a.type END, a.occurred_at, a.received_at, a.sender, a.created_at, a.unit_key,
      a.value, a.items_total, a.discounts, a.currency, a.order_id, a.own_properties)
  FROM archived a
  WHERE a.is_stored AND NOT a.is_erased AND e.id = a.id AND e.received_at > a.received_at AND EXISTS (SELECT FROM unit WHERE key = e.unit_key OFFSET 0)
    AND a.month = ANY (ARRAY(SELECT month FROM incomplete_month WHERE is_restorable))
  RETURNING e.id
)
SELECT no - 1, is_stored, is_erased, id IN (TABLE inserted UNION ALL TABLE skipped UNION ALL TABLE reverted) FROM archived;

UPDATE moved_month m SET events = greatest(m.events - back.events, 0),
  listed = CASE WHEN m.events > back.events THEN m.listed - back.events ELSE 0 END,
  checksum = CASE WHEN m.events > back.events THEN (m.checksum - back.checksum) & (1::bigint << 60) - 1 ELSE 0 END
FROM unnest($1::text[], $2::bigint[], $3::bigint[]) back (month, events, checksum)
WHERE m.month = back.month;

UPDATE event SET unit_key = own.unit_key
FROM unnest($1::text[]) anonymous (order_id)
CROSS JOIN LATERAL (
  SELECT e.unit_key FROM event e WHERE e.order_id = anonymous.order_id AND (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL) AND e.unit_key <> anonymous.order_id::uuid LIMIT 1
) own
WHERE event.unit_key = anonymous.order_id::uuid;

SELECT i - 1, found.*
FROM unnest($1::text[], $2::text[], $3::uuid[], $4::uuid[], $5::text[], $6::uuid[], $7::uuid[]) WITH ORDINALITY
  batch (unit_type, order_id, unit_key, other_key, anonymous_id, anchor, other_anchor, i)
CROSS JOIN LATERAL (
  SELECT e.order_id, e.id, e.unit_key, e.type, coalesce(e.currency::text, ''), e.items_total, coalesce(e.discounts, 0), e.occurred_at, e.received_at,
    e.created_at, e.valid_from, (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL), e.valid_until, e.properties FROM event e
  WHERE e.order_id = batch.order_id AND (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL) AND e.unit_key IN (batch.unit_key, batch.other_key) AND e.items_total >= 0 AND coalesce(e.sender, 1) = 1
  UNION ALL (
    SELECT e.order_id, e.id, e.unit_key, e.type, coalesce(e.currency::text, ''), e.items_total, coalesce(e.discounts, 0), e.occurred_at, e.received_at,
      e.created_at, e.valid_from, (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL), e.valid_until, e.properties FROM event e
    WHERE e.order_id = batch.order_id AND (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL) AND e.unit_key NOT IN (batch.unit_key, batch.other_key) AND e.items_total >= 0 AND coalesce(e.sender, 1) = 1
      AND (SELECT type FROM unit WHERE key = e.unit_key) = batch.unit_type
      LIMIT 500)
  UNION ALL
  SELECT e.order_id, e.id, e.unit_key, e.type, coalesce(e.currency::text, ''), e.items_total, coalesce(e.discounts, 0), e.occurred_at, e.received_at,
    e.created_at, e.valid_from, (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL), e.valid_until, e.properties FROM event e WHERE e.order_id = batch.anonymous_id AND (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL) AND e.items_total >= 0 AND coalesce(e.sender, 1) = 1
  UNION ALL
  SELECT anonymous.* FROM (
    SELECT order_id, unit_key FROM event WHERE id IN (batch.anchor, batch.other_anchor) AND order_id NOT IN (batch.order_id, batch.anonymous_id) LIMIT 1
  ) anchor
  CROSS JOIN LATERAL (
    SELECT e.order_id, e.id, e.unit_key, e.type, coalesce(e.currency::text, ''), e.items_total, coalesce(e.discounts, 0), e.occurred_at, e.received_at,
      e.created_at, e.valid_from, (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL), e.valid_until, e.properties FROM event e
    WHERE e.order_id = anchor.order_id AND (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL) AND e.unit_key = anchor.unit_key AND e.items_total >= 0 AND coalesce(e.sender, 1) = 1
      OFFSET 0
  ) anonymous
) found
ORDER BY coalesce(created_at, received_at), occurred_at;

INSERT INTO input_change (kind, subject, since)
SELECT $1, subject, since FROM (
  SELECT subject, since, pg_advisory_xact_lock(7300129, hashtext($1))
  FROM (SELECT DISTINCT subject, date_trunc('minute', since::timestamptz, 'UTC') AS since FROM (
      SELECT '', min(since) FROM (SELECT keys, inserted FROM change_log WHERE xid = pg_current_xact_id() AND source = 'e') entry, generate_series(1, length(keys), 16) start,
        LATERAL (
        SELECT CASE WHEN inserted THEN coalesce(valid_from, occurred_at) ELSE least(valid_from, occurred_at) END AS since
        FROM event WHERE id = encode(substring(keys FROM start FOR 16), 'hex')::uuid OFFSET 0
      ) e
        HAVING count(*) > 0) c (subject, since)) changed OFFSET 0
) locked
ON CONFLICT (kind, subject, since) DO UPDATE SET no = DEFAULT, at = DEFAULT;

SELECT m.month, r.no
FROM moved_month m
CROSS JOIN LATERAL (SELECT * FROM removed_event WHERE month = m.month ORDER BY no LIMIT 1) r
CROSS JOIN LATERAL (SELECT r.ids[1] AS id, r.hashes[1] AS hash, r.void_types[1] AS void_type) u
LEFT JOIN LATERAL (
  SELECT *, received_at > r.removed_at AS is_imported, CASE WHEN received_at > r.removed_at THEN erased_at(unit_key) END AS erased_at
  FROM event WHERE id = u.id LIMIT 1
) e ON true
LEFT JOIN LATERAL (
  SELECT converted.properties
  FROM (
    SELECT array_agg(key ORDER BY key) AS names, count(*)::integer AS strings, array_agg(CASE
        WHEN cell ~* '^[tf]' THEN lower(cell)::jsonb
        WHEN cell LIKE '%.%' THEN to_jsonb(cell::float8::text::numeric + 0.0)
        ELSE cell::jsonb END ORDER BY key) AS guesses
    FROM jsonb_each_text(CASE WHEN e.is_imported AND jsonb_typeof(e.properties) = 'object' AND u.hash <> ('x' || left(md5(ROW(e.unit_key, e.type, extract(epoch FROM e.occurred_at), e.value, e.items_total, nullif(e.discounts, 0),
                e.currency, e.order_id, nullif(e.properties, '{}'))::text), 8))::bit(32)::integer
        THEN e.properties END) property (key, cell)
    WHERE jsonb_typeof(e.properties -> key) = 'string' AND length(cell) <= 256
      AND (cell ~ '^-?(0|[1-9][0-9]*)([.][0-9]+)?$' OR lower(cell) IN ('true', 'false'))
  ) candidates
  CROSS JOIN generate_series(0, (1 << least(strings, 8)) - 1) kept
  CROSS JOIN LATERAL (
    SELECT e.properties || jsonb_object_agg(name, guess) AS properties
    FROM unnest(names, guesses) WITH ORDINALITY candidate (name, guess, no)
    WHERE no > 8 OR (kept >> (no::integer - 1)) & 1 = 0
  ) converted
  WHERE converted.properties IS NOT NULL AND u.hash = ('x' || left(md5(ROW(e.unit_key, e.type, extract(epoch FROM e.occurred_at), e.value, e.items_total, nullif(e.discounts, 0),
            e.currency, e.order_id, nullif(converted.properties, '{}'))::text), 8))::bit(32)::integer
    LIMIT 1) guessed ON true
CROSS JOIN LATERAL (
  SELECT e.id IS NOT NULL AND (
      NOT e.is_imported OR u.hash = ('x' || left(md5(ROW(e.unit_key, e.type, extract(epoch FROM e.occurred_at), e.value, e.items_total, nullif(e.discounts, 0),
              e.currency, e.order_id, nullif(e.properties, '{}'))::text), 8))::bit(32)::integer OR u.void_type IS NOT NULL OR e.type LIKE '(%' OR e.occurred_at <= e.erased_at
      OR guessed.properties IS NOT NULL OR NOT EXISTS (SELECT FROM unit WHERE key = e.unit_key OFFSET 0)
  ) OR EXISTS (SELECT FROM erased_event WHERE id = u.id OFFSET 0) AS is_back
) state
WHERE state.is_back
  LIMIT 1;

SELECT FROM moved_month WHERE month = $1 FOR UPDATE;

WITH listed AS (
  SELECT u.*, state.is_back, e.is_imported, e.occurred_at, e.erased_at, guessed.properties
  FROM removed_event r
  CROSS JOIN unnest(r.ids, r.hashes, r.void_types, r.senders, r.sent_at) u (id, hash, void_type, sender, sent_at)
  LEFT JOIN LATERAL (
    SELECT *, received_at > r.removed_at AS is_imported, CASE WHEN received_at > r.removed_at THEN erased_at(unit_key) END AS erased_at
    FROM event WHERE id = u.id LIMIT 1
  ) e ON true
  LEFT JOIN LATERAL (
    SELECT converted.properties
    FROM (
      SELECT array_agg(key ORDER BY key) AS names, count(*)::integer AS strings, array_agg(CASE
          WHEN cell ~* '^[tf]' THEN lower(cell)::jsonb
          WHEN cell LIKE '%.%' THEN to_jsonb(cell::float8::text::numeric + 0.0)
          ELSE cell::jsonb END ORDER BY key) AS guesses
      FROM jsonb_each_text(CASE WHEN e.is_imported AND jsonb_typeof(e.properties) = 'object' AND u.hash <> ('x' || left(md5(ROW(e.unit_key, e.type, extract(epoch FROM e.occurred_at), e.value, e.items_total, nullif(e.discounts, 0),
                  e.currency, e.order_id, nullif(e.properties, '{}'))::text), 8))::bit(32)::integer
          THEN e.properties END) property (key, cell)
      WHERE jsonb_typeof(e.properties -> key) = 'string' AND length(cell) <= 256
        AND (cell ~ '^-?(0|[1-9][0-9]*)([.][0-9]+)?$' OR lower(cell) IN ('true', 'false'))
    ) candidates
    CROSS JOIN generate_series(0, (1 << least(strings, 8)) - 1) kept
    CROSS JOIN LATERAL (
      SELECT e.properties || jsonb_object_agg(name, guess) AS properties
      FROM unnest(names, guesses) WITH ORDINALITY candidate (name, guess, no)
      WHERE no > 8 OR (kept >> (no::integer - 1)) & 1 = 0
    ) converted
    WHERE converted.properties IS NOT NULL AND u.hash = ('x' || left(md5(ROW(e.unit_key, e.type, extract(epoch FROM e.occurred_at), e.value, e.items_total, nullif(e.discounts, 0),
              e.currency, e.order_id, nullif(converted.properties, '{}'))::text), 8))::bit(32)::integer
      LIMIT 1) guessed ON true
  CROSS JOIN LATERAL (
    SELECT e.id IS NOT NULL AND (
        NOT e.is_imported OR u.hash = ('x' || left(md5(ROW(e.unit_key, e.type, extract(epoch FROM e.occurred_at), e.value, e.items_total, nullif(e.discounts, 0),
                e.currency, e.order_id, nullif(e.properties, '{}'))::text), 8))::bit(32)::integer OR u.void_type IS NOT NULL OR e.type LIKE '(%' OR e.occurred_at <= e.erased_at
        OR guessed.properties IS NOT NULL OR NOT EXISTS (SELECT FROM unit WHERE key = e.unit_key OFFSET 0)
    ) OR EXISTS (SELECT FROM erased_event WHERE id = u.id OFFSET 0) AS is_back
  ) state
  WHERE r.month = $1 AND r.no = $2
), erased AS (
  INSERT INTO erased_event (id, erased_at, month) SELECT id, erased_at, $1 FROM listed WHERE occurred_at <= erased_at ON CONFLICT DO NOTHING
), repaired AS (
  UPDATE event e SET type = coalesce(u.void_type, e.type), sender = coalesce(u.sender, e.sender), created_at = least(e.created_at, u.sent_at),
    properties = coalesce(u.properties, e.properties)
  FROM listed u
  WHERE e.id = u.id AND u.is_back AND (u.void_type IS NOT NULL OR u.is_imported AND num_nonnulls(u.sender, u.sent_at, u.properties) > 0)
    AND (u.is_imported OR e.type <> u.void_type)
), emptied AS (
  DELETE FROM removed_event WHERE month = $1 AND no = $2 AND (SELECT bool_and(is_back) FROM listed)
)
UPDATE removed_event SET (ids, hashes, void_types, senders, sent_at) =
  (SELECT array_agg(id), array_agg(hash), array_agg(void_type), array_agg(sender), array_agg(sent_at) FROM listed WHERE NOT is_back)
WHERE month = $1 AND no = $2 AND NOT (SELECT bool_and(is_back) FROM listed);

WITH complete AS (
  UPDATE moved_month SET events = 0, listed = 0, checksum = 0, first_at = NULL, last_at = NULL
  WHERE month = $1 AND NOT EXISTS (SELECT FROM incomplete_month WHERE month = $1 AND is_restorable)
  RETURNING month
), orders AS (
  DELETE FROM removed_order o USING complete WHERE o.month = complete.month
)
DELETE FROM split_order s USING complete
WHERE s.month = complete.month AND NOT EXISTS (SELECT FROM event e WHERE id = s.event_id AND NOT EXISTS (SELECT FROM unit WHERE key = e.unit_key));

SELECT EXISTS (SELECT FROM exposure x WHERE run_id = $1 AND NOT EXISTS (SELECT FROM unit WHERE key = x.unit_key));
