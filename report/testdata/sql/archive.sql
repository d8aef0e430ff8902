SELECT set_config('plan_cache_mode', 'force_custom_plan', true), set_config('jit', 'off', true),
  set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true);

SELECT run_id, min(assigned_at) FROM assignment GROUP BY run_id;

SELECT EXISTS (SELECT FROM kept_run WHERE run_id = $1 AND frozen AND (through > now() - interval '1 hour' OR EXISTS (SELECT FROM moved_month WHERE events > 0 AND month BETWEEN $2 AND $3)));

SELECT ceil(max(heap_bytes) / current_setting('block_size')::float8 / $1)::bigint FROM event_partition;

SELECT month, events, checksum FROM moved_month WHERE events > 0 ORDER BY month;

WITH changed AS (
  INSERT INTO kept_unit (run_id, unit_key, treatment, version, exposed_at, excluded, conflicting, segments)
  SELECT $1::integer, unit_key, treatment, version, exposed_at, excluded, conflicting, segments FROM (SELECT *, NULL::jsonb AS segments FROM (
      SELECT a.unit_key, a.treatment, a.version, a.assigned_at,
        CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at,
        a.unit_key IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM exclusion o JOIN alias m ON m.unit_key = o.unit_key) AS excluded,
        a.unit_key IN (
        SELECT unit_key FROM assignment_conflict c WHERE run_id = $1
        UNION ALL
        SELECT m.person FROM assignment_conflict c JOIN alias m ON m.unit_key = c.unit_key WHERE c.run_id = $1) AS conflicting
      FROM (
        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
        FROM assignment a
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
        WHERE a.run_id = $1 AND NOT EXISTS (SELECT FROM alias m WHERE m.unit_key = a.unit_key) UNION ALL
        SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at,
          min(exposed_at) FILTER (WHERE had = treatment) AS exposed_at
        FROM (
          SELECT m.person, a.treatment AS had, a.assigned_at,
            first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
            CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
          FROM alias m
          JOIN assignment a ON a.unit_key = m.unit_key
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
          WHERE a.run_id = $1
          WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
        ) row
        GROUP BY person, treatment, version) a CROSS JOIN LATERAL (SELECT a.exposed_at) x WHERE true) member) found
  ORDER BY unit_key
  RETURNING *
)
INSERT INTO kept_count AS k (run_id, property, segment, hour, treatment, version, assigned, exposed, late, conflicting, excluded)
SELECT $1::integer, property, segment, hour, treatment, version, assigned, exposed, late, conflicting, excluded
FROM (
  SELECT property, segment, hour, treatment, version,
    count(*) FILTER (WHERE counts) AS assigned,
    count(*) FILTER (WHERE counts AND exposed_at <= coalesce($3::timestamptz, 'infinity')) AS exposed,
    count(*) FILTER (WHERE counts AND exposed_at > $3::timestamptz) AS late,
    count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
    count(*) FILTER (WHERE excluded) AS excluded
  FROM (
    SELECT property, segment, hour, treatment, version, exposed_at, excluded, NOT excluded AND ($4::boolean OR NOT conflicting) AS counts
    FROM (SELECT changed.*, part.*, coalesce(date_bin('1 hour', exposed_at, $2::timestamptz), '-infinity') AS hour FROM changed, LATERAL (SELECT '' AS property, '' AS segment) part) found
  ) unit
  GROUP BY property, segment, hour, treatment, version) difference
ON CONFLICT (run_id, property, segment, hour, treatment, version) DO UPDATE SET assigned = k.assigned + excluded.assigned, exposed = k.exposed + excluded.exposed, late = k.late + excluded.late, conflicting = k.conflicting + excluded.conflicting, excluded = k.excluded + excluded.excluded;

-- $3 = -1m0s, $6 = visit
WITH changed AS (
  INSERT INTO kept_total (run_id, segments, hour, metric, unit_key, treatment, currency, acted, counted, value,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned)
  SELECT $1::integer, CASE WHEN NOT total.metric <> $8::integer THEN segments END,
    CASE WHEN total.metric <> $8::integer OR $9::boolean THEN date_bin('1 hour', exposed_at, $10::timestamptz) ELSE '-infinity' END, total.*
  FROM (SELECT $2::integer AS metric, unit_key, treatment, currency, acted, counted, value,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned FROM (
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
            SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $3::interval AS since,
              'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($4::timestamptz, 'infinity') AS late,
              (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, false AS out_of_range
            FROM (
              SELECT s.*, s.unit_key AS id FROM (
                SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                FROM assignment a
                LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
                WHERE a.run_id = $1 AND NOT EXISTS (SELECT FROM alias m WHERE m.unit_key = a.unit_key)) s WHERE s.exposed_at IS NOT NULL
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
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
                  WHERE a.run_id = $1
                  WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
                ) row
                GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key WHERE p.exposed_at IS NOT NULL
            ) a
            CROSS JOIN LATERAL (SELECT a.exposed_at) x
            JOIN event e ON e.unit_key = a.id
            WHERE true AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM exclusion o JOIN alias m ON m.unit_key = o.unit_key) AND a.unit_key NOT IN (
              SELECT unit_key FROM assignment_conflict c WHERE run_id = $1
              UNION ALL
              SELECT m.person FROM assignment_conflict c JOIN alias m ON m.unit_key = c.unit_key WHERE c.run_id = $1) AND greatest(x.exposed_at, a.assigned_at) <= $5::timestamptz AND e.type = $6::text AND NOT (e.sender IS NOT DISTINCT FROM 3) AND e.properties @> $7::jsonb) seen
        ) judged) act
      GROUP BY unit_key, treatment, currency) unit) total
  JOIN kept_unit u ON u.run_id = $1::integer AND u.unit_key = total.unit_key
  ORDER BY total.unit_key
  RETURNING *
)
INSERT INTO kept_sum AS k (run_id, metric, property, segment, hour, treatment, currency, counted, converted, capped, before_exposure, after_stop, without_value, corrected, cancelled, without_order, out_of_range, volume, unsigned, sum, squares, others, alone, other, other_squares, products, paired)
SELECT $1::integer, metric, property, segment, hour, treatment, coalesce(currency, ''), counted, converted, capped, before_exposure, after_stop, without_value, corrected, cancelled, without_order, out_of_range, volume, unsigned,
  sum::numeric, squares::numeric, 0, 0, 0, 0, 0, 0
FROM (
  SELECT metric, property, segment, hour, treatment, currency, sum(counted)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
    coalesce(sum(value), 0)::text AS sum, coalesce(sum(value * value), 0)::text AS squares,
    count(*) FILTER (WHERE capped) AS capped,
    sum(before_exposure) AS before_exposure, sum(after_stop) AS after_stop, sum(without_value) AS without_value,
    sum(corrected) AS corrected, sum(cancelled) AS cancelled, sum(without_order) AS without_order,
    sum(out_of_range) AS out_of_range, sum(volume) AS volume, sum(unsigned) AS unsigned
  FROM (
    SELECT metric, property, segment, hour, treatment, currency, counted, acted, value AS value, false AS capped,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned
    FROM (SELECT * FROM changed, LATERAL (SELECT '' AS property, '' AS segment) part) unit
  ) unit
  GROUP BY metric, property, segment, hour, treatment, currency) difference
ON CONFLICT (run_id, metric, property, segment, hour, treatment, currency) DO UPDATE SET counted = k.counted + excluded.counted, converted = k.converted + excluded.converted, capped = k.capped + excluded.capped, before_exposure = k.before_exposure + excluded.before_exposure, after_stop = k.after_stop + excluded.after_stop, without_value = k.without_value + excluded.without_value, corrected = k.corrected + excluded.corrected, cancelled = k.cancelled + excluded.cancelled, without_order = k.without_order + excluded.without_order, out_of_range = k.out_of_range + excluded.out_of_range, volume = k.volume + excluded.volume, unsigned = k.unsigned + excluded.unsigned, sum = k.sum + excluded.sum, squares = k.squares + excluded.squares, others = k.others + excluded.others, alone = k.alone + excluded.alone, other = k.other + excluded.other, other_squares = k.other_squares + excluded.other_squares, products = k.products + excluded.products, paired = k.paired + excluded.paired;

-- $2 = -1m0s, $3 = -336h0m0s, $6 = visit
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
          SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $3::interval AS since,
            greatest(x.exposed_at, a.assigned_at) + $2::interval AS till, e.occurred_at, e.occurred_at > coalesce($4::timestamptz, 'infinity') AS late,
            (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, false AS out_of_range
          FROM (
            SELECT s.*, s.unit_key AS id FROM (
              SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
              FROM assignment a
              LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
              WHERE a.run_id = $1 AND NOT EXISTS (SELECT FROM alias m WHERE m.unit_key = a.unit_key)) s WHERE s.exposed_at IS NOT NULL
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
                LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
                WHERE a.run_id = $1
                WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
              ) row
              GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key WHERE p.exposed_at IS NOT NULL
          ) a
          CROSS JOIN LATERAL (SELECT a.exposed_at) x
          JOIN event e ON e.unit_key = a.id
          WHERE true AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM exclusion o JOIN alias m ON m.unit_key = o.unit_key) AND a.unit_key NOT IN (
            SELECT unit_key FROM assignment_conflict c WHERE run_id = $1
            UNION ALL
            SELECT m.person FROM assignment_conflict c JOIN alias m ON m.unit_key = c.unit_key WHERE c.run_id = $1) AND greatest(x.exposed_at, a.assigned_at) <= $5::timestamptz AND e.type = $6::text AND NOT (e.sender IS NOT DISTINCT FROM 3) AND e.properties @> $7::jsonb) seen
      ) judged) act
    GROUP BY unit_key, treatment, currency) unit
) unit
GROUP BY treatment, currency;

SELECT min(greatest(x.exposed_at, a.assigned_at)) FROM (
  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
  FROM assignment a
  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
  WHERE a.run_id = $1 AND NOT EXISTS (SELECT FROM alias m WHERE m.unit_key = a.unit_key) UNION ALL
  SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at,
    min(exposed_at) FILTER (WHERE had = treatment) AS exposed_at
  FROM (
    SELECT m.person, a.treatment AS had, a.assigned_at,
      first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
      CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
    FROM alias m
    JOIN assignment a ON a.unit_key = m.unit_key
    LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
    WHERE a.run_id = $1
    WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
  ) row
  GROUP BY person, treatment, version) a CROSS JOIN LATERAL (SELECT a.exposed_at) x WHERE true AND x.exposed_at IS NOT NULL;

INSERT INTO kept_run (run_id, scope, through, frozen) VALUES ($1, $2, now(), true)
ON CONFLICT (run_id) DO UPDATE SET scope = excluded.scope, through = excluded.through, frozen = true;

INSERT INTO moved_month (month, opened, events, checksum) SELECT name, now(), 0, 0 FROM unnest($1::text[]) name
ON CONFLICT (month) DO UPDATE SET opened = excluded.opened;

SELECT month, count(*), mod(sum(hash), 1152921504606846976)::bigint
FROM (SELECT to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') AS month, ('x' || left(encode(sha256(convert_to(array_to_string(ARRAY[e.id::text, e.type,
                to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
                coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
                coalesce(e.order_id, ''), coalesce(CASE WHEN e.sender IS NOT NULL THEN coalesce(e.properties, '{}') || jsonb_build_object('(sender)', e.sender) ELSE e.properties END::text, ''), e.unit_key::text], E'\t'), 'UTF8')), 'hex'), 15))::bit(60)::bigint AS hash FROM event e WHERE e.ctid >= $1::text::tid AND e.ctid < $2::text::tid AND e.occurred_at < $3) event
GROUP BY month
ORDER BY month;

SELECT ARRAY[e.id::text, coalesce(u.type, ''), coalesce(u.id, ''), e.type,
  to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
  coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
  coalesce(e.order_id, ''), coalesce(CASE WHEN e.sender IS NOT NULL THEN coalesce(e.properties, '{}') || jsonb_build_object('(sender)', e.sender) ELSE e.properties END::text, ''), e.unit_key::text]
FROM event e
LEFT JOIN unit u ON u.key = e.unit_key
WHERE e.ctid >= $1::text::tid AND e.ctid < $2::text::tid AND to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') = ANY ($3::text[]);

SELECT set_config('plan_cache_mode', 'force_custom_plan', true), set_config('jit', 'off', true),
  set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true), set_config('xpd.moves_out', 'on', true);

WITH event AS (
  DELETE FROM event e WHERE e.ctid >= $1::text::tid AND e.ctid < $2::text::tid AND to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') = ANY ($3::text[]) RETURNING to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') AS month, ('x' || left(encode(sha256(convert_to(array_to_string(ARRAY[e.id::text, e.type,
                to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
                coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
                coalesce(e.order_id, ''), coalesce(CASE WHEN e.sender IS NOT NULL THEN coalesce(e.properties, '{}') || jsonb_build_object('(sender)', e.sender) ELSE e.properties END::text, ''), e.unit_key::text], E'\t'), 'UTF8')), 'hex'), 15))::bit(60)::bigint AS hash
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
  INSERT INTO event_intake AS e (id, type, occurred_at, received_at, value, items_total, discounts, currency, order_id, properties, sender, unit_key)
  SELECT (r ->> 0)::uuid, r ->> 3, (r ->> 4)::timestamptz, (r ->> 5)::timestamptz, nullif(r ->> 6, '')::float8, nullif(r ->> 7, '')::bigint,
    nullif(r ->> 8, '')::bigint, nullif(r ->> 9, ''), nullif(r ->> 10, ''),
    nullif(nullif(r ->> 11, '')::jsonb - '(sender)', '{}'), (nullif(r ->> 11, '')::jsonb ->> '(sender)')::smallint, (r ->> 12)::uuid FROM jsonb_array_elements($1::jsonb) r
  WHERE NOT EXISTS (SELECT FROM event WHERE id = (r ->> 0)::uuid OFFSET 0)
  ORDER BY 1
  ON CONFLICT DO NOTHING
  RETURNING to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') AS month, ('x' || left(encode(sha256(convert_to(array_to_string(ARRAY[e.id::text, e.type,
                to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), to_char(e.received_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
                coalesce(e.value::text, ''), coalesce(e.items_total::text, ''), coalesce(e.discounts::text, ''), coalesce(e.currency::text, ''),
                coalesce(e.order_id, ''), coalesce(CASE WHEN e.sender IS NOT NULL THEN coalesce(e.properties, '{}') || jsonb_build_object('(sender)', e.sender) ELSE e.properties END::text, ''), e.unit_key::text], E'\t'), 'UTF8')), 'hex'), 15))::bit(60)::bigint AS hash
)
SELECT month, count(*), mod(sum(hash), 1152921504606846976)::bigint FROM back GROUP BY month ORDER BY month;

UPDATE moved_month m SET events = greatest(m.events - back.events, 0),
  checksum = CASE WHEN m.events > back.events THEN (m.checksum - back.checksum) & (1::bigint << 60) - 1 ELSE 0 END
FROM unnest($1::text[], $2::bigint[], $3::bigint[]) back (month, events, checksum)
WHERE m.month = back.month;
