SELECT ARRAY(SELECT unit_key FROM exposure WHERE run_id = $1 LIMIT $2);

-- $4 = 0s, $7 = 0s
SELECT unit_key, value FROM (
  SELECT unit_key, property, coalesce(found.value, fed.value, '') AS value
  FROM (SELECT a.unit_key FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND x.exposed_at IS NOT NULL AND a.unit_key = ANY ($3::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) unit
  CROSS JOIN unnest($2::text[]) property
  LEFT JOIN (
    SELECT DISTINCT ON (unit_key, property) unit_key, property, properties ->> property AS value
    FROM (
      SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $4::interval AS since,
        'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($5::timestamptz, 'infinity') AS late,
        (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties
      FROM assignment a
      JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
      JOIN event e ON e.unit_key = a.unit_key
      WHERE a.run_id = $1 AND a.unit_key = ANY ($6::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.properties ?| $2::text[]) seen
    CROSS JOIN unnest($2::text[]) property
    WHERE properties ->> property IS NOT NULL AND NOT late
    ORDER BY unit_key, property, occurred_at > exposed,
      CASE WHEN occurred_at > exposed THEN occurred_at - exposed ELSE exposed - occurred_at END, value
  ) found USING (unit_key, property)
  LEFT JOIN (
    SELECT * FROM (
      SELECT DISTINCT ON (unit_key, property) unit_key, property, properties ->> property AS value
      FROM (
        SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $7::interval AS since,
          'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($8::timestamptz, 'infinity') AS late,
          (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties
        FROM assignment a
        JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
        JOIN (SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties, NULL::smallint AS sender FROM unit_attribute) e ON e.unit_key = a.unit_key
        WHERE a.run_id = $1 AND a.unit_key = ANY ($9::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.properties ?| $2::text[]) seen
      CROSS JOIN unnest($2::text[]) property
      WHERE properties ->> property IS NOT NULL AND NOT late
      ORDER BY unit_key, property, occurred_at > exposed,
        CASE WHEN occurred_at > exposed THEN occurred_at - exposed ELSE exposed - occurred_at END, value
    ) nearest WHERE EXISTS (SELECT FROM attribute_name WHERE name = ANY ($2::text[]))
  ) fed USING (unit_key, property)) found LIMIT $10::bigint;

-- $3 = 0s, $5 = 0s
SELECT unit_key, value FROM (
  SELECT unit_key, property, coalesce(found.value, fed.value, '') AS value
  FROM (SELECT a.unit_key FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND x.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) unit
  CROSS JOIN unnest($2::text[]) property
  LEFT JOIN (
    SELECT DISTINCT ON (unit_key, property) unit_key, property, properties ->> property AS value
    FROM (
      SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $3::interval AS since,
        'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($4::timestamptz, 'infinity') AS late,
        (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties
      FROM assignment a
      JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
      JOIN event e ON e.unit_key = a.unit_key
      WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.properties ?| $2::text[]) seen
    CROSS JOIN unnest($2::text[]) property
    WHERE properties ->> property IS NOT NULL AND NOT late
    ORDER BY unit_key, property, occurred_at > exposed,
      CASE WHEN occurred_at > exposed THEN occurred_at - exposed ELSE exposed - occurred_at END, value
  ) found USING (unit_key, property)
  LEFT JOIN (
    SELECT * FROM (
      SELECT DISTINCT ON (unit_key, property) unit_key, property, properties ->> property AS value
      FROM (
        SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $5::interval AS since,
          'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($6::timestamptz, 'infinity') AS late,
          (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties
        FROM assignment a
        JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
        JOIN (SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties, NULL::smallint AS sender FROM unit_attribute) e ON e.unit_key = a.unit_key
        WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.properties ?| $2::text[]) seen
      CROSS JOIN unnest($2::text[]) property
      WHERE properties ->> property IS NOT NULL AND NOT late
      ORDER BY unit_key, property, occurred_at > exposed,
        CASE WHEN occurred_at > exposed THEN occurred_at - exposed ELSE exposed - occurred_at END, value
    ) nearest WHERE EXISTS (SELECT FROM attribute_name WHERE name = ANY ($2::text[]))
  ) fed USING (unit_key, property)) found LIMIT $7::bigint;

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
    FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND a.unit_key = ANY ($2::uuid[])) found
) unit
GROUP BY treatment, version;

-- $2 = -1m0s, $5 = visit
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
          FROM assignment a
          JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
          JOIN event e ON e.unit_key = a.unit_key
          WHERE a.run_id = $1 AND a.unit_key = ANY ($4::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.type = $5::text AND NOT (e.sender IS NOT DISTINCT FROM 3) AND e.properties @> $6::jsonb) seen
      ) judged) act
    GROUP BY unit_key, treatment, currency) unit
) unit
GROUP BY treatment, currency;

-- $2 = device, $4 = -1m0s, $6 = -1m0s
SELECT count(*), count(coalesce(found.afterwards, fed.afterwards)), count(*) FILTER (WHERE coalesce(found.afterwards, fed.afterwards))
FROM (SELECT a.unit_key FROM assignment a LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1 AND x.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) unit
LEFT JOIN (
  SELECT unit_key, bool_and(occurred_at > exposed OR outcome AND occurred_at >= since) AS afterwards
  FROM (
    SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $4::interval AS since,
      'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($5::timestamptz, 'infinity') AS late,
      (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type = ANY ($3::text[]) AS outcome
    FROM assignment a
    JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
    JOIN event e ON e.unit_key = a.unit_key
    WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.properties ->> $2::text IS NOT NULL) seen
  WHERE NOT late
  GROUP BY unit_key) found USING (unit_key)
LEFT JOIN (
  SELECT * FROM (
    SELECT unit_key, bool_and(occurred_at > exposed OR outcome AND occurred_at >= since) AS afterwards
    FROM (
      SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $6::interval AS since,
        'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($7::timestamptz, 'infinity') AS late,
        (e.sender IS NOT DISTINCT FROM 3) AS unsigned, false AS outcome
      FROM assignment a
      JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
      JOIN (SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties, NULL::smallint AS sender FROM unit_attribute) e ON e.unit_key = a.unit_key
      WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.properties ->> $2::text IS NOT NULL) seen
    WHERE NOT late
    GROUP BY unit_key) known WHERE EXISTS (SELECT FROM attribute_name WHERE name = $2::text)
) fed USING (unit_key);
