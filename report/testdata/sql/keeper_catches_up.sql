SELECT ARRAY(SELECT unit_key FROM kept_unit WHERE run_id = $1 AND unit_key = ANY ($2::uuid[]));

-- $5 = 0s, $8 = 0s
SELECT unit_key FROM (
  SELECT member.*, segments
  FROM (
    SELECT a.unit_key, a.treatment, a.version, a.assigned_at,
      CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at,
      a.unit_key IN (SELECT unit_key FROM exclusion) AS excluded,
      a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AS conflicting
    FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND a.unit_key = ANY ($2::uuid[])) member
  LEFT JOIN (
    SELECT unit_key, jsonb_object_agg(property, value) AS segments FROM (
      SELECT unit_key, property, coalesce(found.value, fed.value, '') AS value
      FROM (SELECT a.unit_key FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND x.exposed_at IS NOT NULL AND a.unit_key = ANY ($4::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) unit
      CROSS JOIN unnest($3::text[]) property
      LEFT JOIN (
        SELECT DISTINCT ON (unit_key, property) unit_key, property, properties ->> property AS value
        FROM (
          SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $5::interval AS since,
            'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($6::timestamptz, 'infinity') AS late,
            (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties
          FROM assignment a
          JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
          JOIN event e ON e.unit_key = a.unit_key
          WHERE a.run_id = $1 AND a.unit_key = ANY ($7::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.properties ?| $3::text[]) seen
        CROSS JOIN unnest($3::text[]) property
        WHERE properties ->> property IS NOT NULL AND NOT late
        ORDER BY unit_key, property, occurred_at > exposed,
          CASE WHEN occurred_at > exposed THEN occurred_at - exposed ELSE exposed - occurred_at END, value
      ) found USING (unit_key, property)
      LEFT JOIN (
        SELECT * FROM (
          SELECT DISTINCT ON (unit_key, property) unit_key, property, properties ->> property AS value
          FROM (
            SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $8::interval AS since,
              'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($9::timestamptz, 'infinity') AS late,
              (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties
            FROM assignment a
            JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
            JOIN (SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties, NULL::smallint AS sender FROM unit_attribute) e ON e.unit_key = a.unit_key
            WHERE a.run_id = $1 AND a.unit_key = ANY ($10::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.properties ?| $3::text[]) seen
          CROSS JOIN unnest($3::text[]) property
          WHERE properties ->> property IS NOT NULL AND NOT late
          ORDER BY unit_key, property, occurred_at > exposed,
            CASE WHEN occurred_at > exposed THEN occurred_at - exposed ELSE exposed - occurred_at END, value
        ) nearest WHERE EXISTS (SELECT FROM attribute_name WHERE name = ANY ($3::text[]))
      ) fed USING (unit_key, property)) found GROUP BY unit_key
  ) told USING (unit_key)) now JOIN kept_unit was USING (unit_key)
WHERE was.run_id = $1::integer AND was.segments IS DISTINCT FROM now.segments;

WITH changed AS (
  DELETE FROM kept_unit WHERE run_id = $1::integer AND unit_key = ANY ($2::uuid[]) RETURNING *
)
INSERT INTO kept_count AS k (run_id, property, segment, hour, treatment, version, assigned, exposed, late, conflicting, excluded)
SELECT $1::integer, property, segment, hour, treatment, version, -assigned, -exposed, -late, -conflicting, -excluded
FROM (
  SELECT property, segment, hour, treatment, version,
    count(*) FILTER (WHERE counts) AS assigned,
    count(*) FILTER (WHERE counts AND exposed_at <= coalesce($4::timestamptz, 'infinity')) AS exposed,
    count(*) FILTER (WHERE counts AND exposed_at > $4::timestamptz) AS late,
    count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
    count(*) FILTER (WHERE excluded) AS excluded
  FROM (
    SELECT property, segment, hour, treatment, version, exposed_at, excluded, NOT excluded AND ($5::boolean OR NOT conflicting) AS counts
    FROM (SELECT changed.*, part.*, coalesce(date_bin('1 hour', exposed_at, $3::timestamptz), '-infinity') AS hour FROM changed, LATERAL (SELECT '' AS property, '' AS segment UNION ALL SELECT * FROM jsonb_each_text(changed.segments)) part) found
  ) unit
  GROUP BY property, segment, hour, treatment, version) difference
ON CONFLICT (run_id, property, segment, hour, treatment, version) DO UPDATE SET assigned = k.assigned + excluded.assigned, exposed = k.exposed + excluded.exposed, late = k.late + excluded.late, conflicting = k.conflicting + excluded.conflicting, excluded = k.excluded + excluded.excluded;

-- $5 = 0s, $8 = 0s
WITH changed AS (
  INSERT INTO kept_unit (run_id, unit_key, treatment, version, exposed_at, excluded, conflicting, segments)
  SELECT $1::integer, unit_key, treatment, version, exposed_at, excluded, conflicting, segments FROM (
    SELECT member.*, segments
    FROM (
      SELECT a.unit_key, a.treatment, a.version, a.assigned_at,
        CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at,
        a.unit_key IN (SELECT unit_key FROM exclusion) AS excluded,
        a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AS conflicting
      FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND a.unit_key = ANY ($2::uuid[])) member
    LEFT JOIN (
      SELECT unit_key, jsonb_object_agg(property, value) AS segments FROM (
        SELECT unit_key, property, coalesce(found.value, fed.value, '') AS value
        FROM (SELECT a.unit_key FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND x.exposed_at IS NOT NULL AND a.unit_key = ANY ($4::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) unit
        CROSS JOIN unnest($3::text[]) property
        LEFT JOIN (
          SELECT DISTINCT ON (unit_key, property) unit_key, property, properties ->> property AS value
          FROM (
            SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $5::interval AS since,
              'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($6::timestamptz, 'infinity') AS late,
              (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties
            FROM assignment a
            JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
            JOIN event e ON e.unit_key = a.unit_key
            WHERE a.run_id = $1 AND a.unit_key = ANY ($7::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.properties ?| $3::text[]) seen
          CROSS JOIN unnest($3::text[]) property
          WHERE properties ->> property IS NOT NULL AND NOT late
          ORDER BY unit_key, property, occurred_at > exposed,
            CASE WHEN occurred_at > exposed THEN occurred_at - exposed ELSE exposed - occurred_at END, value
        ) found USING (unit_key, property)
        LEFT JOIN (
          SELECT * FROM (
            SELECT DISTINCT ON (unit_key, property) unit_key, property, properties ->> property AS value
            FROM (
              SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $8::interval AS since,
                'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($9::timestamptz, 'infinity') AS late,
                (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties
              FROM assignment a
              JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
              JOIN (SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties, NULL::smallint AS sender FROM unit_attribute) e ON e.unit_key = a.unit_key
              WHERE a.run_id = $1 AND a.unit_key = ANY ($10::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.properties ?| $3::text[]) seen
            CROSS JOIN unnest($3::text[]) property
            WHERE properties ->> property IS NOT NULL AND NOT late
            ORDER BY unit_key, property, occurred_at > exposed,
              CASE WHEN occurred_at > exposed THEN occurred_at - exposed ELSE exposed - occurred_at END, value
          ) nearest WHERE EXISTS (SELECT FROM attribute_name WHERE name = ANY ($3::text[]))
        ) fed USING (unit_key, property)) found GROUP BY unit_key
    ) told USING (unit_key)) found
  ORDER BY unit_key
  RETURNING *
)
INSERT INTO kept_count AS k (run_id, property, segment, hour, treatment, version, assigned, exposed, late, conflicting, excluded)
SELECT $1::integer, property, segment, hour, treatment, version, assigned, exposed, late, conflicting, excluded
FROM (
  SELECT property, segment, hour, treatment, version,
    count(*) FILTER (WHERE counts) AS assigned,
    count(*) FILTER (WHERE counts AND exposed_at <= coalesce($12::timestamptz, 'infinity')) AS exposed,
    count(*) FILTER (WHERE counts AND exposed_at > $12::timestamptz) AS late,
    count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
    count(*) FILTER (WHERE excluded) AS excluded
  FROM (
    SELECT property, segment, hour, treatment, version, exposed_at, excluded, NOT excluded AND ($13::boolean OR NOT conflicting) AS counts
    FROM (SELECT changed.*, part.*, coalesce(date_bin('1 hour', exposed_at, $11::timestamptz), '-infinity') AS hour FROM changed, LATERAL (SELECT '' AS property, '' AS segment UNION ALL SELECT * FROM jsonb_each_text(changed.segments)) part) found
  ) unit
  GROUP BY property, segment, hour, treatment, version) difference
ON CONFLICT (run_id, property, segment, hour, treatment, version) DO UPDATE SET assigned = k.assigned + excluded.assigned, exposed = k.exposed + excluded.exposed, late = k.late + excluded.late, conflicting = k.conflicting + excluded.conflicting, excluded = k.excluded + excluded.excluded;

WITH changed AS (
  DELETE FROM kept_total
  WHERE run_id = $1::integer AND metric = ANY ($2::smallint[]) AND unit_key = ANY ($3::uuid[])
  RETURNING *
)
INSERT INTO kept_sum AS k (run_id, metric, property, segment, hour, treatment, currency, counted, converted, capped, before_exposure, after_stop, without_value, corrected, cancelled, without_order, out_of_range, volume, unsigned, sum, squares, others, alone, other, other_squares, products, paired)
SELECT $1::integer, metric, property, segment, hour, treatment, coalesce(currency, ''), -counted, -converted, -capped, -before_exposure, -after_stop, -without_value, -corrected, -cancelled, -without_order, -out_of_range, -volume, -unsigned,
  -sum::numeric, -squares::numeric, 0, 0, 0, 0, 0, 0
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
    FROM (SELECT * FROM changed, LATERAL (SELECT '' AS property, '' AS segment UNION ALL SELECT * FROM jsonb_each_text(changed.segments)) part) unit
  ) unit
  GROUP BY metric, property, segment, hour, treatment, currency) difference
ON CONFLICT (run_id, metric, property, segment, hour, treatment, currency) DO UPDATE SET counted = k.counted + excluded.counted, converted = k.converted + excluded.converted, capped = k.capped + excluded.capped, before_exposure = k.before_exposure + excluded.before_exposure, after_stop = k.after_stop + excluded.after_stop, without_value = k.without_value + excluded.without_value, corrected = k.corrected + excluded.corrected, cancelled = k.cancelled + excluded.cancelled, without_order = k.without_order + excluded.without_order, out_of_range = k.out_of_range + excluded.out_of_range, volume = k.volume + excluded.volume, unsigned = k.unsigned + excluded.unsigned, sum = k.sum + excluded.sum, squares = k.squares + excluded.squares, others = k.others + excluded.others, alone = k.alone + excluded.alone, other = k.other + excluded.other, other_squares = k.other_squares + excluded.other_squares, products = k.products + excluded.products, paired = k.paired + excluded.paired;

-- $3 = -1m0s, $6 = rounds, $9 = 24h0m0s, $10 = -1m0s, $13 = rounds
WITH changed AS (
  INSERT INTO kept_total (run_id, segments, hour, metric, unit_key, treatment, currency, acted, counted, value,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned)
  SELECT $1::integer, CASE WHEN NOT total.metric <> $14::integer THEN segments END,
    CASE WHEN total.metric <> $14::integer OR $15::boolean THEN date_bin('1 hour', exposed_at, $16::timestamptz) ELSE '-infinity' END, total.*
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
        coalesce(sum(abs(value)) FILTER (WHERE fate = 'counts'), 0) AS volume,
        coalesce(sum(abs(value)) FILTER (WHERE fate = 'counts' AND unsigned), 0) AS unsigned
      FROM (
        SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, value::text::numeric AS value,
          exposed, greatest(exposed, occurred_at) AS entered, unsigned
        FROM (
          SELECT *, CASE WHEN late THEN 'after' WHEN out_of_range THEN 'out of range'
            WHEN occurred_at < since THEN 'before'
            WHEN occurred_at >= till THEN 'outside' ELSE 'counts' END AS fate
          FROM (
            SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $3::interval AS since,
              'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($4::timestamptz, 'infinity') AS late,
              (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, (abs(coalesce(value, 0)) > 1e+19) AS out_of_range
            FROM assignment a
            JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
            JOIN event e ON e.unit_key = a.unit_key
            WHERE a.run_id = $1 AND a.unit_key = ANY ($5::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.type = $6::text) seen
        ) judged) act
      GROUP BY unit_key, treatment, currency) unit
    UNION ALL
    SELECT $7::integer + (day + 1) * $8::integer, unit_key, treatment, currency, acted, counted, value,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned
    FROM (
      SELECT unit_key, treatment, day, currency, bool_or(acted) AS acted,
        count(*) FILTER (WHERE fate = 'counts') AS counted,
        coalesce(sum(value) FILTER (WHERE fate = 'counts'), 0) AS value,
        count(*) FILTER (WHERE fate = 'before') AS before_exposure,
        count(*) FILTER (WHERE fate = 'after') AS after_stop,
        count(*) FILTER (WHERE fate = 'counts' AND value IS NULL) AS without_value,
        count(*) FILTER (WHERE fate = 'corrected') AS corrected,
        count(*) FILTER (WHERE fate = 'counts' AND cancelled) AS cancelled,
        count(*) FILTER (WHERE fate = 'stray') AS without_order,
        count(*) FILTER (WHERE fate = 'out of range') AS out_of_range,
        coalesce(sum(abs(value)) FILTER (WHERE fate = 'counts'), 0) AS volume,
        coalesce(sum(abs(value)) FILTER (WHERE fate = 'counts' AND unsigned), 0) AS unsigned
      FROM (SELECT *, floor(extract(epoch FROM entered - exposed) / 86400)::integer AS day FROM (
          SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, value::text::numeric AS value,
            exposed, greatest(exposed, occurred_at) AS entered, unsigned
          FROM (
            SELECT *, CASE WHEN late THEN 'after' WHEN out_of_range THEN 'out of range'
              WHEN occurred_at < since THEN 'before'
              WHEN occurred_at >= till THEN 'outside' ELSE 'counts' END AS fate
            FROM (
              SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $10::interval AS since,
                greatest(x.exposed_at, a.assigned_at) + $9::interval AS till, e.occurred_at, e.occurred_at > coalesce($11::timestamptz, 'infinity') AS late,
                (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, (abs(coalesce(value, 0)) > 1e+19) AS out_of_range
              FROM assignment a
              JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
              JOIN event e ON e.unit_key = a.unit_key
              WHERE a.run_id = $1 AND a.unit_key = ANY ($12::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.type = $13::text) seen
          ) judged) act WHERE fate IN ('counts', 'other')) act
      GROUP BY unit_key, treatment, day, currency) unit) total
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
    FROM (SELECT * FROM changed, LATERAL (SELECT '' AS property, '' AS segment UNION ALL SELECT * FROM jsonb_each_text(changed.segments)) part) unit
  ) unit
  GROUP BY metric, property, segment, hour, treatment, currency) difference
ON CONFLICT (run_id, metric, property, segment, hour, treatment, currency) DO UPDATE SET counted = k.counted + excluded.counted, converted = k.converted + excluded.converted, capped = k.capped + excluded.capped, before_exposure = k.before_exposure + excluded.before_exposure, after_stop = k.after_stop + excluded.after_stop, without_value = k.without_value + excluded.without_value, corrected = k.corrected + excluded.corrected, cancelled = k.cancelled + excluded.cancelled, without_order = k.without_order + excluded.without_order, out_of_range = k.out_of_range + excluded.out_of_range, volume = k.volume + excluded.volume, unsigned = k.unsigned + excluded.unsigned, sum = k.sum + excluded.sum, squares = k.squares + excluded.squares, others = k.others + excluded.others, alone = k.alone + excluded.alone, other = k.other + excluded.other, other_squares = k.other_squares + excluded.other_squares, products = k.products + excluded.products, paired = k.paired + excluded.paired;

SELECT treatment, version,
  count(*) FILTER (WHERE counts) AS assigned,
  count(*) FILTER (WHERE counts AND exposed_at <= coalesce($3::timestamptz, 'infinity')) AS exposed,
  count(*) FILTER (WHERE counts AND exposed_at > $3::timestamptz) AS late,
  count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
  count(*) FILTER (WHERE excluded) AS excluded
FROM (
  SELECT treatment, version, exposed_at, excluded, NOT excluded AND ($4::boolean OR NOT conflicting) AS counts
  FROM (
    SELECT a.unit_key, a.treatment, a.version, a.assigned_at,
      CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at,
      a.unit_key IN (SELECT unit_key FROM exclusion) AS excluded,
      a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AS conflicting
    FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND a.unit_key < $2::uuid) found
) unit
GROUP BY treatment, version;

-- $2 = -1m0s, $3 = -336h0m0s, $6 = rounds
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
      coalesce(sum(abs(value)) FILTER (WHERE fate = 'counts'), 0) AS volume,
      coalesce(sum(abs(value)) FILTER (WHERE fate = 'counts' AND unsigned), 0) AS unsigned
    FROM (
      SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, value::text::numeric AS value,
        exposed, greatest(exposed, occurred_at) AS entered, unsigned
      FROM (
        SELECT *, CASE WHEN late THEN 'after' WHEN out_of_range THEN 'out of range'
          WHEN occurred_at < since THEN 'before'
          WHEN occurred_at >= till THEN 'outside' ELSE 'counts' END AS fate
        FROM (
          SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $3::interval AS since,
            greatest(x.exposed_at, a.assigned_at) + $2::interval AS till, e.occurred_at, e.occurred_at > coalesce($4::timestamptz, 'infinity') AS late,
            (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, (abs(coalesce(value, 0)) > 1e+19) AS out_of_range
          FROM assignment a
          JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
          JOIN event e ON e.unit_key = a.unit_key
          WHERE a.run_id = $1 AND a.unit_key < $5::uuid AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.type = $6::text) seen
      ) judged) act
    GROUP BY unit_key, treatment, currency) unit
) unit
GROUP BY treatment, currency;
