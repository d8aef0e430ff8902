SELECT other_run, other_cell, treatment, version, count(*) AS exposed
FROM (
  SELECT unit.*, o.run_id AS other_run, o.treatment AS other_cell
  FROM (SELECT a.unit_key, a.treatment, a.version FROM (SELECT * FROM (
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
  CROSS JOIN LATERAL (
    SELECT DISTINCT ON (run_id) run_id, treatment, version FROM assignment o
    WHERE o.unit_key = ANY (ARRAY(SELECT m.unit_key FROM alias m WHERE m.person = unit.unit_key) || unit.unit_key) AND o.run_id = ANY ($2::integer[])
    ORDER BY run_id, assigned_at, treatment, version
  ) o) shared
GROUP BY 1, 2, 3, 4
ORDER BY 1, 2;

-- $2 = visit, $3 = -336h0m0s, $5 = -1m0s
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
                SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $5::interval THEN 'before' ELSE 'counts' END AS timing,
                  (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
                FROM (
                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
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
                  WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $4::jsonb)) seen) timed
              GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
        WHERE period IS NOT NULL
        GROUP BY unit_key, treatment, period, currency) unit
      CROSS JOIN LATERAL (
        SELECT DISTINCT ON (run_id) run_id, treatment, version FROM assignment o
        WHERE o.unit_key = ANY (ARRAY(SELECT m.unit_key FROM alias m WHERE m.person = unit.unit_key) || unit.unit_key) AND o.run_id = ANY ($6::integer[])
        ORDER BY run_id, assigned_at, treatment, version
      ) o) unit) unit
) unit
GROUP BY other_run, other_cell, treatment, currency, is_capped;
