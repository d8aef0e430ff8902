SELECT set_config('plan_cache_mode', 'force_custom_plan', true), set_config('jit', 'off', true),
  set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true);

SELECT run_id, min(assigned_at) FROM assignment GROUP BY run_id;

SELECT max(through) FROM kept_run WHERE run_id = $1 AND frozen;

SELECT greatest((SELECT through FROM frozen_result WHERE run_id = $1), $2) > now() - interval '1 hour';

SELECT ceil(max(heap_bytes) / current_setting('block_size')::float8 / $1)::bigint FROM event_partition;

SELECT month, events, checksum FROM moved_month WHERE events > 0 ORDER BY month;

SELECT now();

SELECT min(greatest(a.exposed_at, a.assigned_at)) AS earliest FROM (SELECT * FROM (
    SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
    FROM assignment a
    LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
    WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s UNION ALL SELECT * FROM (
    SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at,
      min(exposed_at) FILTER (WHERE had = treatment) AS exposed_at
    FROM (
      SELECT m.person, a.treatment AS had, a.assigned_at,
        first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
        CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
      FROM alias m
      JOIN assignment a ON a.unit_key = m.unit_key
      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE a.run_id = $1
      WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
    ) merged
    GROUP BY person, treatment, version) p) a WHERE a.exposed_at IS NOT NULL;

-- $2 = -1m0s, $5 = visit, $6 = -336h0m0s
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
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $2::interval THEN 'before' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
              FROM (
                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, e.occurred_at > $3::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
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
                      SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at,
                        min(exposed_at) FILTER (WHERE had = treatment) AS exposed_at
                      FROM (
                        SELECT m.person, a.treatment AS had, a.assigned_at,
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
                WHERE true AND e.type = $5::text AND e.occurred_at >= a.exposed + $6::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND e.properties @> $7::jsonb) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = -336h0m0s, $3 = -1m0s, $6 = visit, $7 = -336h0m0s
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
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $2::interval THEN 'before' WHEN occurred_at >= exposed + $3::interval THEN 'outside' ELSE 'counts' END AS timing,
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
                      SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at,
                        min(exposed_at) FILTER (WHERE had = treatment) AS exposed_at
                      FROM (
                        SELECT m.person, a.treatment AS had, a.assigned_at,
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
                  WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AND greatest(a.exposed_at, a.assigned_at) <= $5::timestamptz) a ON a.id = e.unit_key
                WHERE true AND e.type = $6::text AND e.occurred_at >= a.exposed + $7::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND e.properties @> $8::jsonb) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

INSERT INTO frozen_result AS stored (run_id, through, result) VALUES ($1, $2, $3)
ON CONFLICT (run_id) DO UPDATE SET through = excluded.through, result = excluded.result WHERE stored.through < excluded.through;

INSERT INTO moved_month (month, opened, events, checksum) SELECT name, now(), 0, 0 FROM unnest($1::text[]) name
ON CONFLICT (month) DO UPDATE SET opened = excluded.opened;

SELECT month, count(*), mod(sum(hash), 1152921504606846976)::bigint
FROM (SELECT to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') AS month, ('x' || left(encode(sha256(convert_to(array_to_string(ARRAY[e.id::text, e.type,
                to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
                coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
                coalesce(e.order_id, ''), coalesce(CASE WHEN e.sender IS NULL AND e.created_at IS NULL THEN e.properties ELSE coalesce(e.properties, '{}') ||
                  jsonb_strip_nulls(jsonb_build_object('(sender)', e.sender, '(created_at)', to_char(e.created_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'))) END::text, ''), e.unit_key::text], E'\t'), 'UTF8')), 'hex'), 15))::bit(60)::bigint AS hash FROM event e WHERE e.ctid >= $1::text::tid AND e.ctid < $2::text::tid AND e.occurred_at < $3) event
GROUP BY month
ORDER BY month;

SELECT ARRAY[e.id::text, coalesce(u.type, ''), coalesce(u.id, ''), e.type,
  to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
  coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
  coalesce(e.order_id, ''), coalesce(CASE WHEN e.sender IS NULL AND e.created_at IS NULL THEN e.properties ELSE coalesce(e.properties, '{}') ||
    jsonb_strip_nulls(jsonb_build_object('(sender)', e.sender, '(created_at)', to_char(e.created_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'))) END::text, ''), e.unit_key::text]
FROM event e
LEFT JOIN unit u ON u.key = e.unit_key
WHERE e.ctid >= $1::text::tid AND e.ctid < $2::text::tid AND to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') = ANY ($3::text[]);

SELECT set_config('plan_cache_mode', 'force_custom_plan', true), set_config('jit', 'off', true),
  set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true), set_config('xpd.moves_out', 'on', true);

WITH event AS (
  DELETE FROM event e WHERE e.ctid >= $1::text::tid AND e.ctid < $2::text::tid AND to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') = ANY ($3::text[]) RETURNING to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') AS month, ('x' || left(encode(sha256(convert_to(array_to_string(ARRAY[e.id::text, e.type,
                to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
                coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
                coalesce(e.order_id, ''), coalesce(CASE WHEN e.sender IS NULL AND e.created_at IS NULL THEN e.properties ELSE coalesce(e.properties, '{}') ||
                  jsonb_strip_nulls(jsonb_build_object('(sender)', e.sender, '(created_at)', to_char(e.created_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'))) END::text, ''), e.unit_key::text], E'\t'), 'UTF8')), 'hex'), 15))::bit(60)::bigint AS hash
)
SELECT month, count(*), mod(sum(hash), 1152921504606846976)::bigint FROM event GROUP BY month ORDER BY month;

UPDATE moved_month m SET events = m.events + moved.events, checksum = (m.checksum + moved.checksum) & (1::bigint << 60) - 1
FROM unnest($1::text[], $2::bigint[], $3::bigint[]) moved (month, events, checksum)
WHERE m.month = moved.month AND m.opened > now() - $4::text::interval;

INSERT INTO unit (key, type, id)
SELECT DISTINCT (r ->> 12)::uuid, r ->> 1, r ->> 2 FROM jsonb_array_elements($1::jsonb) r
WHERE r ->> 1 <> ''
ORDER BY 1
ON CONFLICT DO NOTHING;

WITH back AS (
  INSERT INTO event_intake AS e (id, type, occurred_at, received_at, value, items_total, discounts, currency, order_id, properties, sender, created_at, unit_key)
  SELECT (r ->> 0)::uuid, r ->> 3, (r ->> 4)::timestamptz, (r ->> 5)::timestamptz, nullif(r ->> 6, '')::float8, nullif(r ->> 7, '')::bigint,
    nullif(r ->> 8, '')::bigint, nullif(r ->> 9, ''), nullif(r ->> 10, ''),
    nullif(nullif(r ->> 11, '')::jsonb - '(sender)' - '(created_at)', '{}'), (nullif(r ->> 11, '')::jsonb ->> '(sender)')::smallint,
    (nullif(r ->> 11, '')::jsonb ->> '(created_at)')::timestamptz, (r ->> 12)::uuid FROM jsonb_array_elements($1::jsonb) r
  WHERE NOT EXISTS (SELECT FROM event WHERE id = (r ->> 0)::uuid OFFSET 0)
  ORDER BY 1
  ON CONFLICT DO NOTHING
  RETURNING to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') AS month, ('x' || left(encode(sha256(convert_to(array_to_string(ARRAY[e.id::text, e.type,
                to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
                coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
                coalesce(e.order_id, ''), coalesce(CASE WHEN e.sender IS NULL AND e.created_at IS NULL THEN e.properties ELSE coalesce(e.properties, '{}') ||
                  jsonb_strip_nulls(jsonb_build_object('(sender)', e.sender, '(created_at)', to_char(e.created_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'))) END::text, ''), e.unit_key::text], E'\t'), 'UTF8')), 'hex'), 15))::bit(60)::bigint AS hash
)
SELECT month, count(*), mod(sum(hash), 1152921504606846976)::bigint FROM back GROUP BY month ORDER BY month;

UPDATE moved_month m SET events = greatest(m.events - back.events, 0),
  checksum = CASE WHEN m.events > back.events THEN (m.checksum - back.checksum) & (1::bigint << 60) - 1 ELSE 0 END
FROM unnest($1::text[], $2::bigint[], $3::bigint[]) back (month, events, checksum)
WHERE m.month = back.month;
