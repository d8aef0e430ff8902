SELECT ARRAY(
  SELECT r.id FROM run r JOIN experiment x ON x.id = r.experiment_id LEFT JOIN layer_domain d ON d.layer_id = x.layer_id
  WHERE coalesce(d.domain, 'everyone') = ANY ($1::text[]));

SELECT count(DISTINCT a.unit_key) AS units
FROM (SELECT p.*, coalesce(m.unit_key, p.unit_key) AS id FROM (
    SELECT seen.unit_key, u.treatment, 0::bigint AS version, first AS assigned_at, first AS exposed_at
    FROM (
      SELECT coalesce(m.person, e.unit_key) AS unit_key, min(e.occurred_at) AS first
      FROM event e
      LEFT JOIN alias m ON m.unit_key = e.unit_key
      WHERE (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-02-01T00:00:00Z'::timestamptz)
        AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-01T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-02-01T00:00:00Z'::timestamptz AND (e.items_total <= 0) IS NOT TRUE
      GROUP BY 1
    ) seen
    JOIN (SELECT u.key, CASE WHEN sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x199999999999999a'::bytea THEN 0 ELSE 1 END::smallint AS treatment FROM unit u WHERE u.type = 'user' AND u.key NOT IN (SELECT coalesce(m.person, f.unit_key) FROM forced f LEFT JOIN alias m USING (unit_key)) AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea) u ON u.key = seen.unit_key
    WHERE $1::integer IS NOT NULL) p LEFT JOIN alias m ON m.person = p.unit_key) a JOIN assignment t ON t.unit_key = a.id
WHERE a.treatment = 0 AND t.run_id = ANY ($2::integer[]);

SELECT treatment, version, segment,
  count(*) FILTER (WHERE counts) AS assigned,
  count(*) FILTER (WHERE counts AND exposed_at <= coalesce($2::timestamptz, 'infinity')) AS exposed,
  count(*) FILTER (WHERE counts AND exposed_at > $2::timestamptz) AS late,
  count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
  count(*) FILTER (WHERE excluded) AS excluded
FROM (SELECT *, NOT excluded AND ($3::boolean OR NOT conflicting) AS counts FROM (
    SELECT a.treatment, a.version, a.assigned_at, CASE WHEN a.exposed_at IS NOT NULL THEN greatest(a.exposed_at, a.assigned_at) END AS exposed_at,
      a.unit_key IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AS excluded,
      a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AS conflicting, 0 AS segment
    FROM (
      SELECT seen.unit_key, u.treatment, 0::bigint AS version, first AS assigned_at, first AS exposed_at
      FROM (
        SELECT coalesce(m.person, e.unit_key) AS unit_key, min(e.occurred_at) AS first
        FROM event e
        LEFT JOIN alias m ON m.unit_key = e.unit_key
        WHERE (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-02-01T00:00:00Z'::timestamptz)
          AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-01T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-02-01T00:00:00Z'::timestamptz AND (e.items_total <= 0) IS NOT TRUE
        GROUP BY 1
      ) seen
      JOIN (SELECT u.key, CASE WHEN sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x199999999999999a'::bytea THEN 0 ELSE 1 END::smallint AS treatment FROM unit u WHERE u.type = 'user' AND u.key NOT IN (SELECT coalesce(m.person, f.unit_key) FROM forced f LEFT JOIN alias m USING (unit_key)) AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea) u ON u.key = seen.unit_key
      WHERE $1::integer IS NOT NULL) a
    WHERE true) found) unit
GROUP BY 1, 2, 3
ORDER BY 1, 2, 3;

-- $2 = visit, $5 = -336h0m0s, $7 = 0s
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
                  FROM (SELECT p.*, coalesce(m.unit_key, p.unit_key) AS id FROM (
                      SELECT seen.unit_key, u.treatment, 0::bigint AS version, first AS assigned_at, first AS exposed_at
                      FROM (
                        SELECT coalesce(m.person, e.unit_key) AS unit_key, min(e.occurred_at) AS first
                        FROM event e
                        LEFT JOIN alias m ON m.unit_key = e.unit_key
                        WHERE (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-02-01T00:00:00Z'::timestamptz)
                          AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-01T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-02-01T00:00:00Z'::timestamptz AND (e.items_total <= 0) IS NOT TRUE
                        GROUP BY 1
                      ) seen
                      JOIN (SELECT u.key, CASE WHEN sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x199999999999999a'::bytea THEN 0 ELSE 1 END::smallint AS treatment FROM unit u WHERE u.type = 'user' AND u.key NOT IN (SELECT coalesce(m.person, f.unit_key) FROM forced f LEFT JOIN alias m USING (unit_key)) AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea) u ON u.key = seen.unit_key
                      WHERE $1::integer IS NOT NULL) p LEFT JOIN alias m ON m.person = p.unit_key) a
                  WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AND greatest(a.exposed_at, a.assigned_at) <= $3::timestamptz) a ON a.id = e.unit_key
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $5::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $6::jsonb)) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

SELECT count(*) FROM erasure WHERE erased_at >= $1;

-- $2 = visit
SELECT count(*) AS units, count(*) FILTER (WHERE has_converted) AS converted FROM (
  SELECT bool_or(e.type = $2::text) AS has_converted
  FROM (SELECT p.*, coalesce(m.unit_key, p.unit_key) AS id FROM (
      SELECT seen.unit_key, u.treatment, 0::bigint AS version, first AS assigned_at, first AS exposed_at
      FROM (
        SELECT coalesce(m.person, e.unit_key) AS unit_key, min(e.occurred_at) AS first
        FROM event e
        LEFT JOIN alias m ON m.unit_key = e.unit_key
        WHERE (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-02-01T00:00:00Z'::timestamptz)
          AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-01T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-02-01T00:00:00Z'::timestamptz AND (e.items_total <= 0) IS NOT TRUE
        GROUP BY 1
      ) seen
      JOIN (SELECT u.key, CASE WHEN sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x199999999999999a'::bytea THEN 0 ELSE 1 END::smallint AS treatment FROM unit u WHERE u.type = 'user' AND u.key NOT IN (SELECT coalesce(m.person, f.unit_key) FROM forced f LEFT JOIN alias m USING (unit_key)) AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea) u ON u.key = seen.unit_key
      WHERE $1::integer IS NOT NULL) p LEFT JOIN alias m ON m.person = p.unit_key) a
  JOIN alias merged ON merged.unit_key = a.id
  JOIN event e ON e.unit_key = a.id
  LEFT JOIN (SELECT u.key, CASE WHEN sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x199999999999999a'::bytea THEN 0 ELSE 1 END::smallint AS treatment FROM unit u WHERE u.type = 'user' AND u.key NOT IN (SELECT coalesce(m.person, f.unit_key) FROM forced f LEFT JOIN alias m USING (unit_key)) AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea) own ON own.key = a.id
  WHERE (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-02-01T00:00:00Z'::timestamptz)
    AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-01T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-02-01T00:00:00Z'::timestamptz
  GROUP BY a.unit_key HAVING bool_or(own.treatment <> a.treatment)
) regrouped;

SELECT count(*) AS units FROM (
  SELECT seen.unit_key, u.treatment, 0::bigint AS version, first AS assigned_at, first AS exposed_at
  FROM (
    SELECT coalesce(m.person, e.unit_key) AS unit_key, min(e.occurred_at) AS first
    FROM event e
    LEFT JOIN alias m ON m.unit_key = e.unit_key
    WHERE (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-02-01T00:00:00Z'::timestamptz)
      AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-01T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-02-01T00:00:00Z'::timestamptz AND (e.items_total <= 0) IS NOT TRUE
    GROUP BY 1
  ) seen
  JOIN (SELECT u.key, CASE WHEN sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x199999999999999a'::bytea THEN 0 ELSE 1 END::smallint AS treatment FROM unit u WHERE u.type = 'user' AND u.key NOT IN (SELECT coalesce(m.person, f.unit_key) FROM forced f LEFT JOIN alias m USING (unit_key)) AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea) u ON u.key = seen.unit_key
  WHERE $1::integer IS NOT NULL) a;

-- $4 = device, $5 = device, $6 = visit, $9 = -336h0m0s, $10 = 0s
SELECT count(*) AS texts, count(text) AS known, count(DISTINCT currency) AS currencies, min(CASE WHEN text <> '' AND NOT (nullif(text, '') = ANY ($2::text[])) AND translate(trim(text), 'ABCDEFGHIJKLMNOPQRSTUVWXYZ', 'abcdefghijklmnopqrstuvwxyz') = ANY ($3::text[]) THEN text END) AS example
FROM (SELECT DISTINCT (CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
        ELSE e.properties ->> $5::text END) COLLATE "C" END) COLLATE "C" AS text, currency FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, e.occurred_at > $8::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT p.*, coalesce(m.unit_key, p.unit_key) AS id FROM (
          SELECT seen.unit_key, u.treatment, 0::bigint AS version, first AS assigned_at, first AS exposed_at
          FROM (
            SELECT coalesce(m.person, e.unit_key) AS unit_key, min(e.occurred_at) AS first
            FROM event e
            LEFT JOIN alias m ON m.unit_key = e.unit_key
            WHERE (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-02-01T00:00:00Z'::timestamptz)
              AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-01T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-02-01T00:00:00Z'::timestamptz AND (e.items_total <= 0) IS NOT TRUE
            GROUP BY 1
          ) seen
          JOIN (SELECT u.key, CASE WHEN sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x199999999999999a'::bytea THEN 0 ELSE 1 END::smallint AS treatment FROM unit u WHERE u.type = 'user' AND u.key NOT IN (SELECT coalesce(m.person, f.unit_key) FROM forced f LEFT JOIN alias m USING (unit_key)) AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea) u ON u.key = seen.unit_key
          WHERE $1::integer IS NOT NULL) p LEFT JOIN alias m ON m.person = p.unit_key) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AND greatest(a.exposed_at, a.assigned_at) <= $7::timestamptz) a ON a.id = e.unit_key
    WHERE e.type = $6::text AND e.occurred_at >= a.exposed + $9::interval AND NOT (e.sender IS NOT DISTINCT FROM 3)) e WHERE NOT late AND occurred_at >= exposed + $10::interval) listed;

SELECT u.type, u.id
FROM (SELECT key AS unit_key FROM (SELECT u.key, CASE WHEN sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x199999999999999a'::bytea THEN 0 ELSE 1 END::smallint AS treatment FROM unit u WHERE u.type = 'user' AND u.key NOT IN (SELECT coalesce(m.person, f.unit_key) FROM forced f LEFT JOIN alias m USING (unit_key)) AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea) grouped WHERE $1::integer IS NOT NULL ORDER BY key LIMIT 1000) x
CROSS JOIN LATERAL (SELECT type, id FROM unit WHERE key = x.unit_key OFFSET 0) u;
