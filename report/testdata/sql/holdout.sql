SELECT count(DISTINCT a.unit_key)
FROM (
  SELECT seen.unit_key, CASE WHEN sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x199999999999999a'::bytea THEN 0 ELSE 1 END::smallint AS treatment, 0::bigint AS version, first AS assigned_at, first AS exposed_at
  FROM (
    SELECT coalesce(m.person, e.unit_key) AS unit_key, min(e.occurred_at) AS first
    FROM event e
    LEFT JOIN alias m ON m.unit_key = e.unit_key
    WHERE e.type NOT LIKE '(%' AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-01T00:00:00Z'::timestamptz
    GROUP BY 1
  ) seen
  JOIN unit u ON u.key = seen.unit_key
  WHERE u.type = 'user' AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea) a
LEFT JOIN alias m ON m.person = a.unit_key
JOIN assignment t ON t.unit_key = coalesce(m.unit_key, a.unit_key)
JOIN run r ON r.id = t.run_id
JOIN experiment x ON x.id = r.experiment_id
LEFT JOIN layer_domain d ON d.layer_id = x.layer_id
WHERE a.treatment = 0 AND $1::integer IS NOT NULL
  AND coalesce(d.domain, 'everyone') = ANY ($2::text[]);

SELECT treatment, version,
  count(*) FILTER (WHERE counts) AS assigned,
  count(*) FILTER (WHERE counts AND exposed_at <= coalesce($2::timestamptz, 'infinity')) AS exposed,
  count(*) FILTER (WHERE counts AND exposed_at > $2::timestamptz) AS late,
  count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
  count(*) FILTER (WHERE excluded) AS excluded
FROM (
  SELECT treatment, version, exposed_at, excluded, NOT excluded AND ($3::boolean OR NOT conflicting) AS counts
  FROM (
    SELECT a.unit_key, a.treatment, a.version, a.assigned_at,
      CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at,
      a.unit_key IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM exclusion o JOIN alias m ON m.unit_key = o.unit_key) AS excluded,
      a.unit_key IN (SELECT NULL::uuid WHERE false) AS conflicting
    FROM (
      SELECT seen.unit_key, CASE WHEN sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x199999999999999a'::bytea THEN 0 ELSE 1 END::smallint AS treatment, 0::bigint AS version, first AS assigned_at, first AS exposed_at
      FROM (
        SELECT coalesce(m.person, e.unit_key) AS unit_key, min(e.occurred_at) AS first
        FROM event e
        LEFT JOIN alias m ON m.unit_key = e.unit_key
        WHERE e.type NOT LIKE '(%' AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-01T00:00:00Z'::timestamptz
        GROUP BY 1
      ) seen
      JOIN unit u ON u.key = seen.unit_key
      WHERE u.type = 'user' AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea) a CROSS JOIN LATERAL (SELECT a.exposed_at) x WHERE $1::integer IS NOT NULL) found
) unit
GROUP BY treatment, version;

-- $2 = 0s, $5 = visit
SELECT treatment, currency, sum(counted)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(value), 0)::text AS sum, coalesce(sum(value * value), 0)::text AS squares,
  count(*) FILTER (WHERE capped) AS capped,
  sum(before_exposure) AS before_exposure, sum(after_stop) AS after_stop, sum(without_value) AS without_value,
  sum(corrected) AS corrected, sum(cancelled) AS cancelled, sum(without_order) AS without_order,
  sum(out_of_range) AS out_of_range, sum(volume) AS volume, sum(unsigned) AS unsigned
FROM (
  SELECT treatment, currency, counted, acted, value AS value, false AS capped,
    before_exposure, after_stop, without_value,
    corrected, cancelled, without_order,
    out_of_range, volume, unsigned
  FROM (
    SELECT unit_key, treatment, currency, bool_or(acted) AS acted,
      count(*) FILTER (WHERE fate = 'counts') AS counted,
      coalesce(sum(value) FILTER (WHERE fate = 'counts'), 0) AS value,
      count(*) FILTER (WHERE fate = 'before') AS before_exposure,
      count(*) FILTER (WHERE fate = 'after') AS after_stop,
      count(*) FILTER (WHERE fate = 'counts' AND value IS NULL) AS without_value,
      count(*) FILTER (WHERE fate = 'corrected') AS corrected,
      count(*) FILTER (WHERE fate = 'counts' AND cancelled) AS cancelled,
      count(*) FILTER (WHERE fate = 'stray') AS without_order,
      count(*) FILTER (WHERE fate = 'out of range') AS out_of_range,
      coalesce(sum(1) FILTER (WHERE fate = 'counts'), 0) AS volume,
      coalesce(sum(1) FILTER (WHERE fate = 'counts' AND unsigned), 0) AS unsigned
    FROM (
      SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, 0::numeric AS value,
        exposed, greatest(exposed, occurred_at) AS entered, unsigned
      FROM (
        SELECT *, CASE WHEN late THEN 'after' WHEN out_of_range THEN 'out of range'
          WHEN occurred_at < since THEN 'before'
          WHEN occurred_at >= till THEN 'outside' ELSE 'counts' END AS fate
        FROM (
          SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $2::interval AS since,
            'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($3::timestamptz, 'infinity') AS late,
            (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, false AS out_of_range
          FROM (
            SELECT seen.unit_key, CASE WHEN sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x199999999999999a'::bytea THEN 0 ELSE 1 END::smallint AS treatment, 0::bigint AS version, first AS assigned_at, first AS exposed_at
            FROM (
              SELECT coalesce(m.person, e.unit_key) AS unit_key, min(e.occurred_at) AS first
              FROM event e
              LEFT JOIN alias m ON m.unit_key = e.unit_key
              WHERE e.type NOT LIKE '(%' AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-02-01T00:00:00Z'::timestamptz
              GROUP BY 1
            ) seen
            JOIN unit u ON u.key = seen.unit_key
            WHERE u.type = 'user' AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND (sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) < '\x8000000000000000'::bytea) AND sha256('salt'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8')) >= '\x0000000000000000'::bytea) a
          CROSS JOIN LATERAL (SELECT a.exposed_at) x
          LEFT JOIN alias m ON m.person = a.unit_key
          JOIN event e ON e.unit_key = coalesce(m.unit_key, a.unit_key) WHERE $1::integer IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM exclusion o JOIN alias m ON m.unit_key = o.unit_key) AND a.unit_key NOT IN (SELECT NULL::uuid WHERE false) AND greatest(x.exposed_at, a.assigned_at) <= $4::timestamptz AND e.type = $5::text AND NOT (e.sender IS NOT DISTINCT FROM 3) AND e.properties @> $6::jsonb) seen
      ) judged) act
    GROUP BY unit_key, treatment, currency) unit
) unit
GROUP BY treatment, currency;
