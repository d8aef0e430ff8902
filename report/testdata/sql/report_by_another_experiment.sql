-- $1 = banner
SELECT r.id, r.no, ARRAY(SELECT key FROM treatment WHERE experiment_id = e.id ORDER BY no) AS treatments
FROM run own, experiment e JOIN run r ON r.experiment_id = e.id
WHERE own.id = $3 AND e.key = $1 AND e.id <> own.experiment_id AND (r.started_at <= $2 OR r.no = 1)
  AND NOT EXISTS (SELECT FROM run later WHERE later.experiment_id = e.id AND later.no > r.no AND later.started_at <= own.started_at)
ORDER BY r.no;

-- $2 = blue, $3 = green
SELECT array_agg(unit_key) AS keys, array_agg(value) AS texts FROM (SELECT * FROM (SELECT unit_key, coalesce(coalesce(source0_0.value), $5::text) AS value FROM (SELECT a.unit_key FROM (SELECT * FROM (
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
          GROUP BY person, treatment, version) p) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) unit
    LEFT JOIN (
      SELECT DISTINCT ON (a.unit_key) a.unit_key, CASE WHEN o.run_id = 2 AND o.treatment = 0 THEN $2::text WHEN o.run_id = 2 AND o.treatment = 1 THEN $3::text END AS value
      FROM assignment o JOIN (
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
        WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = o.unit_key
      WHERE o.run_id = ANY ($4::integer[]) AND NOT (false)
      ORDER BY a.unit_key, o.run_id, o.assigned_at, o.treatment
    ) source0_0 USING (unit_key)) g LIMIT 2000000) listed;

-- $2 = blue, $3 = green
SELECT count(*) FILTER (WHERE value <> '') AS known, count(*) AS units FROM (SELECT unit_key, coalesce(coalesce(source0_0.value), $5::text) AS value FROM (SELECT a.unit_key FROM (SELECT * FROM (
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
        GROUP BY person, treatment, version) p) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) unit
  LEFT JOIN (
    SELECT DISTINCT ON (a.unit_key) a.unit_key, CASE WHEN o.run_id = 2 AND o.treatment = 0 THEN $2::text WHEN o.run_id = 2 AND o.treatment = 1 THEN $3::text END AS value
    FROM assignment o JOIN (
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
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = o.unit_key
    WHERE o.run_id = ANY ($4::integer[]) AND NOT (false)
    ORDER BY a.unit_key, o.run_id, o.assigned_at, o.treatment
  ) source0_0 USING (unit_key)) unit;

-- $4 = blue
SELECT treatment, version, segment,
  count(*) FILTER (WHERE counts) AS assigned,
  count(*) FILTER (WHERE counts AND exposed_at <= coalesce($2::timestamptz, 'infinity')) AS exposed,
  count(*) FILTER (WHERE counts AND exposed_at > $2::timestamptz) AS late,
  count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
  count(*) FILTER (WHERE excluded) AS excluded
FROM (SELECT *, NOT excluded AND ($7::boolean OR NOT conflicting) AS counts FROM (
    SELECT a.treatment, a.version, a.assigned_at, CASE WHEN a.exposed_at IS NOT NULL THEN greatest(a.exposed_at, a.assigned_at) END AS exposed_at,
      a.unit_key IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AS excluded,
      a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AS conflicting, CASE WHEN g.value IS NULL THEN 0 WHEN g.value = $3::text THEN 1 WHEN g.value = $4::text THEN 2 ELSE 2 END AS segment
    FROM (SELECT * FROM (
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
        GROUP BY person, treatment, version) p) a LEFT JOIN (SELECT * FROM unnest($5::uuid[], $6::text[]) loaded (unit_key, value)) g ON g.unit_key = a.unit_key
    WHERE true) found) unit
GROUP BY 1, 2, 3
ORDER BY 1, 2, 3;

-- $2 = visit, $4 = blue, $7 = -2160h0m0s, $9 = -2160h0m0s, $10 = -24h0m0s, $11 = -336h0m0s
SELECT treatment AS cell, 0 AS period, concat_ws(',', sum(z0), sum(z1), sum(z2), sum(z3), sum(z4), sum(z5), sum(z0 * z0), sum(z0 * z1), sum(z0 * z2), sum(z0 * z3), sum(z0 * z4), sum(z0 * z5), sum(z1 * z1), sum(z1 * z2), sum(z1 * z3), sum(z1 * z4), sum(z1 * z5), sum(z2 * z2), sum(z2 * z3), sum(z2 * z4), sum(z2 * z5), sum(z3 * z3), sum(z3 * z4), sum(z3 * z5), sum(z4 * z4), sum(z4 * z5), sum(z5 * z5)) AS moments
FROM (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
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
            SELECT DISTINCT coalesce(x.reported_key, listed.id) AS id, listed.unit_key, listed.treatment, listed.exposed
            FROM (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * CASE WHEN g.value IS NULL THEN 0 WHEN g.value = $3::text THEN 1 WHEN g.value = $4::text THEN 2 ELSE 2 END)::integer AS treatment,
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
              ) a JOIN (SELECT * FROM unnest($5::uuid[], $6::text[]) loaded (unit_key, value)) g ON g.unit_key = a.unit_key
              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) listed
            JOIN assignment a ON a.unit_key = listed.id AND a.run_id = $1
            JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE greatest(x.exposed_at, a.assigned_at) <= listed.exposed) a ON a.id = e.unit_key
          WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $7::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $8::jsonb)) seen) timed WHERE timing = 'counts') earlier
    GROUP BY unit_key, treatment, exposed) totals) history
WHERE true
GROUP BY 1, 2;

-- $2 = visit, $4 = blue, $7 = -336h0m0s, $9 = -1m0s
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
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $9::interval THEN 'before' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
              FROM (
                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                FROM event e JOIN (
                  SELECT a.id, a.unit_key, (a.treatment + 32768 * CASE WHEN g.value IS NULL THEN 0 WHEN g.value = $3::text THEN 1 WHEN g.value = $4::text THEN 2 ELSE 2 END)::integer AS treatment,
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
                  ) a JOIN (SELECT * FROM unnest($5::uuid[], $6::text[]) loaded (unit_key, value)) g ON g.unit_key = a.unit_key
                  WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $7::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $8::jsonb)) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = visit, $4 = blue, $7 = -336h0m0s, $9 = -336h0m0s, $10 = -1m0s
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
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $9::interval THEN 'before' WHEN occurred_at >= exposed + $10::interval THEN 'outside' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
              FROM (
                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                FROM event e JOIN (
                  SELECT DISTINCT coalesce(x.reported_key, listed.id) AS id, listed.unit_key, listed.treatment, listed.exposed
                  FROM (
                    SELECT a.id, a.unit_key, (a.treatment + 32768 * CASE WHEN g.value IS NULL THEN 0 WHEN g.value = $3::text THEN 1 WHEN g.value = $4::text THEN 2 ELSE 2 END)::integer AS treatment,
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
                    ) a JOIN (SELECT * FROM unnest($5::uuid[], $6::text[]) loaded (unit_key, value)) g ON g.unit_key = a.unit_key
                    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) listed
                  JOIN assignment a ON a.unit_key = listed.id AND a.run_id = $1
                  JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE greatest(x.exposed_at, a.assigned_at) <= listed.exposed) a ON a.id = e.unit_key
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $7::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $8::jsonb)) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = visit, $4 = blue, $7 = -336h0m0s, $9 = -1m0s
SELECT other_run, other_cell, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(amount), 0)::text AS sum, coalesce(sum(amount * amount), 0)::text AS squares, count(*) FILTER (WHERE is_capped) AS capped,
  coalesce(sum(volume), 0)::text AS exact_volume, coalesce(sum(unsigned), 0)::text AS exact_unsigned,
  coalesce(sum(before_exposure), 0)::bigint AS before_exposure, coalesce(sum(after_stop), 0)::bigint AS after_stop, coalesce(sum(without_value), 0)::bigint AS without_value,
  coalesce(sum(corrected), 0)::bigint AS corrected, coalesce(sum(cancelled), 0)::bigint AS cancelled, coalesce(sum(without_order), 0)::bigint AS without_order,
  coalesce(sum(out_of_range), 0)::bigint AS out_of_range
FROM (
  SELECT *, CASE WHEN is_capped THEN 1 ELSE value END AS amount
  FROM (SELECT *, false AS is_capped FROM (
      SELECT unit.*, o.run_id AS other_run, o.treatment AS other_cell
      FROM (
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
                SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $9::interval THEN 'before' ELSE 'counts' END AS timing,
                  (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
                FROM (
                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                  FROM event e JOIN (
                    SELECT a.id, a.unit_key, (a.treatment + 32768 * CASE WHEN g.value IS NULL THEN 0 WHEN g.value = $3::text THEN 1 WHEN g.value = $4::text THEN 2 ELSE 2 END)::integer AS treatment,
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
                    ) a JOIN (SELECT * FROM unnest($5::uuid[], $6::text[]) loaded (unit_key, value)) g ON g.unit_key = a.unit_key
                    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
                  WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $7::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $8::jsonb)) seen) timed
              GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
        WHERE period IS NOT NULL
        GROUP BY unit_key, treatment, period, currency) unit
      CROSS JOIN LATERAL (
        SELECT DISTINCT ON (run_id) run_id, treatment, version FROM assignment o
        WHERE o.unit_key = ANY (ARRAY(SELECT m.unit_key FROM alias m WHERE m.person = unit.unit_key) || unit.unit_key) AND o.run_id = ANY ($10::integer[])
        ORDER BY run_id, assigned_at, treatment, version
      ) o) unit) unit
) unit
GROUP BY other_run, other_cell, treatment, currency, is_capped;

-- $2 = 1m0s, $4 = visit, $5 = -336h0m0s, $6 = -1m0s
SELECT count(*) AS units, count(value) AS known, count(*) FILTER (WHERE value) AS after_exposure,
  count(buyer) AS converted, count(buyer) FILTER (WHERE value) AS late_converted
FROM (SELECT unit_key, coalesce(source0_0.value) AS value FROM (SELECT a.unit_key FROM (SELECT * FROM (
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
        GROUP BY person, treatment, version) p) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) unit
  LEFT JOIN (
    SELECT DISTINCT ON (a.unit_key) a.unit_key, o.assigned_at > a.exposed + $2::interval AS value
    FROM assignment o JOIN (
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
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = o.unit_key
    WHERE o.run_id = ANY ($3::integer[]) AND NOT (false)
    ORDER BY a.unit_key, o.run_id, o.assigned_at, o.treatment
  ) source0_0 USING (unit_key)) timing
LEFT JOIN (
  SELECT DISTINCT unit_key AS buyer FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned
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
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
    WHERE e.type = $4::text AND e.occurred_at >= a.exposed + $5::interval) outcome
  WHERE NOT late AND occurred_at >= exposed + $6::interval
) converted ON buyer = timing.unit_key;
