SET LOCAL synchronous_commit = local;

ANALYZE (SKIP_LOCKED) assignment, exposure;

-- $2 = city, $3 = city, $4 = city, $5 = city, $6 = 999.999ms, $7 = 5m0s, $8 = 1ms, $9 = 1µs, $10 = city, $11 = city, $12 = city, $13 = city, $14 = city, $15 = city, $16 = 999.999ms, $17 = 5m0s, $18 = 1ms, $19 = 1µs, $20 = city, $21 = city
SELECT array_agg(unit_key) AS keys, array_agg(value) AS texts FROM (SELECT * FROM (SELECT unit_key, coalesce(coalesce(source0_0.value, source0_1.value, source0_2.value, source0_3.value), $22::text) AS value FROM (SELECT a.unit_key FROM (
        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
        FROM assignment a
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) unit
    LEFT JOIN (
      SELECT DISTINCT ON (unit_key) unit_key, value FROM (
        SELECT unit_key, value, known_at > exposed AS is_after,
          min(least(greatest(greatest(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(least(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) AS distance
        FROM (
          SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $2::text) WHEN 'number' THEN trim_scale((e.properties -> $2::text)::numeric)::text
              ELSE e.properties ->> $2::text END) COLLATE "C" AS value, occurred_at AS known_at
          FROM (
            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
            FROM event e JOIN (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1) s) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
            WHERE true
              AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $3::text IS NOT NULL) e
          WHERE NOT late UNION ALL SELECT * FROM (
            SELECT unit_key, exposed, 'purchase' AS type, value, known_at
            FROM (
              SELECT *, min(valid_from) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER sent_later AS replaced_from
              FROM (
                SELECT *, CASE WHEN valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $6::interval PRECEDING AND $7::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $7::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $8::interval
                  ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $6::interval PRECEDING AND $7::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $8::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $8::interval) END THEN sequence_at ELSE coalesce(valid_from, occurred_at) END AS known_at
                FROM (
                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, false AS out_of_range, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                    e.items_total, e.discounts, e.currency, e.order_id, e.sender, CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
                      ELSE e.properties ->> $5::text END) COLLATE "C" END AS value
                  FROM event e JOIN (
                    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                      greatest(a.exposed_at, a.assigned_at) AS exposed
                    FROM (SELECT *, unit_key AS id FROM (
                        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                        FROM assignment a
                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                        WHERE a.run_id = $1) s) a
                    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                  WHERE e.type = 'purchase' AND e.order_id IS NOT NULL) purchase
                WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) dated
              WHERE value <> '' AND NOT late AND NOT (false)
              WINDOW sent_later AS (
                  PARTITION BY unit_key, order_id ORDER BY sequence_at RANGE BETWEEN $9::interval FOLLOWING AND UNBOUNDED FOLLOWING)
            ) told
            WHERE (replaced_from <= known_at) IS NOT TRUE) ordered) e
        WHERE value <> '' AND known_at <= exposed
        GROUP BY 1, 2, 3) seen
      ORDER BY unit_key, is_after, distance, value
    ) source0_0 USING (unit_key)
    LEFT JOIN (
      SELECT DISTINCT ON (unit_key) unit_key, value FROM (
        SELECT unit_key, value, known_at > exposed AS is_after,
          min(least(greatest(greatest(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(least(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) AS distance
        FROM (
          SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $10::text) WHEN 'number' THEN trim_scale((e.properties -> $10::text)::numeric)::text
              ELSE e.properties ->> $10::text END) COLLATE "C" AS value, occurred_at AS known_at
          FROM (
            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
            FROM (SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties,
                NULL::smallint AS sender, NULL::text AS order_id, '' AS type,
                lead(since) OVER (PARTITION BY unit_key ORDER BY since) AS replaced_at FROM unit_attribute) e JOIN (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1) s) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
            WHERE true
              AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $11::text IS NOT NULL AND (e.replaced_at <= a.exposed) IS NOT TRUE) e
          WHERE NOT late) e
        WHERE value <> '' AND known_at <= exposed
        GROUP BY 1, 2, 3) seen
      ORDER BY unit_key, is_after, distance, value
    ) source0_1 USING (unit_key)
    LEFT JOIN (
      SELECT DISTINCT ON (unit_key) unit_key, value FROM (
        SELECT unit_key, value, known_at > exposed AS is_after,
          min(least(greatest(greatest(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(least(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) AS distance
        FROM (
          SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $12::text) WHEN 'number' THEN trim_scale((e.properties -> $12::text)::numeric)::text
              ELSE e.properties ->> $12::text END) COLLATE "C" AS value, occurred_at AS known_at
          FROM (
            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
            FROM event e JOIN (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1) s) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
            WHERE true
              AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $13::text IS NOT NULL) e
          WHERE NOT late UNION ALL SELECT * FROM (
            SELECT unit_key, exposed, 'purchase' AS type, value, known_at
            FROM (
              SELECT *, min(valid_from) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER sent_later AS replaced_from
              FROM (
                SELECT *, CASE WHEN valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $16::interval PRECEDING AND $17::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $17::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $18::interval
                  ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $16::interval PRECEDING AND $17::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $18::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $18::interval) END THEN sequence_at ELSE coalesce(valid_from, occurred_at) END AS known_at
                FROM (
                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, false AS out_of_range, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                    e.items_total, e.discounts, e.currency, e.order_id, e.sender, CASE WHEN e.properties ->> $14::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $15::text) WHEN 'number' THEN trim_scale((e.properties -> $15::text)::numeric)::text
                      ELSE e.properties ->> $15::text END) COLLATE "C" END AS value
                  FROM event e JOIN (
                    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                      greatest(a.exposed_at, a.assigned_at) AS exposed
                    FROM (SELECT *, unit_key AS id FROM (
                        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                        FROM assignment a
                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                        WHERE a.run_id = $1) s) a
                    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                  WHERE e.type = 'purchase' AND e.order_id IS NOT NULL) purchase
                WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) dated
              WHERE value <> '' AND NOT late AND NOT (false)
              WINDOW sent_later AS (
                  PARTITION BY unit_key, order_id ORDER BY sequence_at RANGE BETWEEN $19::interval FOLLOWING AND UNBOUNDED FOLLOWING)
            ) told
            WHERE (replaced_from <= known_at) IS NOT TRUE) ordered) e
        WHERE value <> ''
        GROUP BY 1, 2, 3) seen
      ORDER BY unit_key, is_after, distance, value
    ) source0_2 USING (unit_key)
    LEFT JOIN (
      SELECT DISTINCT ON (unit_key) unit_key, value FROM (
        SELECT unit_key, value, known_at > exposed AS is_after,
          min(least(greatest(greatest(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(least(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) AS distance
        FROM (
          SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $20::text) WHEN 'number' THEN trim_scale((e.properties -> $20::text)::numeric)::text
              ELSE e.properties ->> $20::text END) COLLATE "C" AS value, occurred_at AS known_at
          FROM (
            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
            FROM (SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties,
                NULL::smallint AS sender, NULL::text AS order_id, '' AS type,
                lead(since) OVER (PARTITION BY unit_key ORDER BY since) AS replaced_at FROM unit_attribute) e JOIN (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1) s) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
            WHERE true
              AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $21::text IS NOT NULL AND (e.replaced_at <= a.exposed) IS NOT TRUE) e
          WHERE NOT late) e
        WHERE value <> ''
        GROUP BY 1, 2, 3) seen
      ORDER BY unit_key, is_after, distance, value
    ) source0_3 USING (unit_key)) g LIMIT 2000000) listed;

SELECT ARRAY(SELECT unit_key FROM exposure WHERE run_id = $1 LIMIT $2);

-- $3 = city, $5 = city, $6 = city, $7 = city, $8 = 999.999ms, $9 = 5m0s, $10 = 1ms, $12 = 1µs, $13 = city, $15 = city, $16 = city, $18 = city, $19 = city, $20 = city, $21 = 999.999ms, $22 = 5m0s, $23 = 1ms, $25 = 1µs, $26 = city, $28 = city
SELECT array_agg(unit_key) AS keys, array_agg(value) AS texts FROM (SELECT * FROM (SELECT unit_key, coalesce(coalesce(source0_0.value, source0_1.value, source0_2.value, source0_3.value), $29::text) AS value FROM (SELECT a.unit_key FROM (
        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
        FROM assignment a
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1) a WHERE a.exposed_at IS NOT NULL AND a.unit_key = ANY ($2::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) unit
    LEFT JOIN (
      SELECT DISTINCT ON (unit_key) unit_key, value FROM (
        SELECT unit_key, value, known_at > exposed AS is_after,
          min(least(greatest(greatest(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(least(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) AS distance
        FROM (
          SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $3::text) WHEN 'number' THEN trim_scale((e.properties -> $3::text)::numeric)::text
              ELSE e.properties ->> $3::text END) COLLATE "C" AS value, occurred_at AS known_at
          FROM (
            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
            FROM event e JOIN (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1) s) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key = ANY ($4::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
            WHERE true
              AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $5::text IS NOT NULL) e
          WHERE NOT late UNION ALL SELECT * FROM (
            SELECT unit_key, exposed, 'purchase' AS type, value, known_at
            FROM (
              SELECT *, min(valid_from) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER sent_later AS replaced_from
              FROM (
                SELECT *, CASE WHEN valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $8::interval PRECEDING AND $9::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $9::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $10::interval
                  ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $8::interval PRECEDING AND $9::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $10::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $10::interval) END THEN sequence_at ELSE coalesce(valid_from, occurred_at) END AS known_at
                FROM (
                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, false AS out_of_range, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                    e.items_total, e.discounts, e.currency, e.order_id, e.sender, CASE WHEN e.properties ->> $6::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $7::text) WHEN 'number' THEN trim_scale((e.properties -> $7::text)::numeric)::text
                      ELSE e.properties ->> $7::text END) COLLATE "C" END AS value
                  FROM event e JOIN (
                    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                      greatest(a.exposed_at, a.assigned_at) AS exposed
                    FROM (SELECT *, unit_key AS id FROM (
                        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                        FROM assignment a
                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                        WHERE a.run_id = $1) s) a
                    WHERE a.exposed_at IS NOT NULL AND a.unit_key = ANY ($11::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                  WHERE e.type = 'purchase' AND e.order_id IS NOT NULL) purchase
                WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) dated
              WHERE value <> '' AND NOT late AND NOT (false)
              WINDOW sent_later AS (
                  PARTITION BY unit_key, order_id ORDER BY sequence_at RANGE BETWEEN $12::interval FOLLOWING AND UNBOUNDED FOLLOWING)
            ) told
            WHERE (replaced_from <= known_at) IS NOT TRUE) ordered) e
        WHERE value <> '' AND known_at <= exposed
        GROUP BY 1, 2, 3) seen
      ORDER BY unit_key, is_after, distance, value
    ) source0_0 USING (unit_key)
    LEFT JOIN (
      SELECT DISTINCT ON (unit_key) unit_key, value FROM (
        SELECT unit_key, value, known_at > exposed AS is_after,
          min(least(greatest(greatest(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(least(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) AS distance
        FROM (
          SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $13::text) WHEN 'number' THEN trim_scale((e.properties -> $13::text)::numeric)::text
              ELSE e.properties ->> $13::text END) COLLATE "C" AS value, occurred_at AS known_at
          FROM (
            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
            FROM (SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties,
                NULL::smallint AS sender, NULL::text AS order_id, '' AS type,
                lead(since) OVER (PARTITION BY unit_key ORDER BY since) AS replaced_at FROM unit_attribute) e JOIN (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1) s) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key = ANY ($14::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
            WHERE true
              AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $15::text IS NOT NULL AND (e.replaced_at <= a.exposed) IS NOT TRUE) e
          WHERE NOT late) e
        WHERE value <> '' AND known_at <= exposed
        GROUP BY 1, 2, 3) seen
      ORDER BY unit_key, is_after, distance, value
    ) source0_1 USING (unit_key)
    LEFT JOIN (
      SELECT DISTINCT ON (unit_key) unit_key, value FROM (
        SELECT unit_key, value, known_at > exposed AS is_after,
          min(least(greatest(greatest(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(least(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) AS distance
        FROM (
          SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $16::text) WHEN 'number' THEN trim_scale((e.properties -> $16::text)::numeric)::text
              ELSE e.properties ->> $16::text END) COLLATE "C" AS value, occurred_at AS known_at
          FROM (
            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
            FROM event e JOIN (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1) s) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key = ANY ($17::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
            WHERE true
              AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $18::text IS NOT NULL) e
          WHERE NOT late UNION ALL SELECT * FROM (
            SELECT unit_key, exposed, 'purchase' AS type, value, known_at
            FROM (
              SELECT *, min(valid_from) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER sent_later AS replaced_from
              FROM (
                SELECT *, CASE WHEN valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $21::interval PRECEDING AND $22::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $22::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $23::interval
                  ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $21::interval PRECEDING AND $22::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $23::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $23::interval) END THEN sequence_at ELSE coalesce(valid_from, occurred_at) END AS known_at
                FROM (
                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, false AS out_of_range, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                    e.items_total, e.discounts, e.currency, e.order_id, e.sender, CASE WHEN e.properties ->> $19::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $20::text) WHEN 'number' THEN trim_scale((e.properties -> $20::text)::numeric)::text
                      ELSE e.properties ->> $20::text END) COLLATE "C" END AS value
                  FROM event e JOIN (
                    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                      greatest(a.exposed_at, a.assigned_at) AS exposed
                    FROM (SELECT *, unit_key AS id FROM (
                        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                        FROM assignment a
                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                        WHERE a.run_id = $1) s) a
                    WHERE a.exposed_at IS NOT NULL AND a.unit_key = ANY ($24::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                  WHERE e.type = 'purchase' AND e.order_id IS NOT NULL) purchase
                WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) dated
              WHERE value <> '' AND NOT late AND NOT (false)
              WINDOW sent_later AS (
                  PARTITION BY unit_key, order_id ORDER BY sequence_at RANGE BETWEEN $25::interval FOLLOWING AND UNBOUNDED FOLLOWING)
            ) told
            WHERE (replaced_from <= known_at) IS NOT TRUE) ordered) e
        WHERE value <> ''
        GROUP BY 1, 2, 3) seen
      ORDER BY unit_key, is_after, distance, value
    ) source0_2 USING (unit_key)
    LEFT JOIN (
      SELECT DISTINCT ON (unit_key) unit_key, value FROM (
        SELECT unit_key, value, known_at > exposed AS is_after,
          min(least(greatest(greatest(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(least(known_at, exposed), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) AS distance
        FROM (
          SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $26::text) WHEN 'number' THEN trim_scale((e.properties -> $26::text)::numeric)::text
              ELSE e.properties ->> $26::text END) COLLATE "C" AS value, occurred_at AS known_at
          FROM (
            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
            FROM (SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties,
                NULL::smallint AS sender, NULL::text AS order_id, '' AS type,
                lead(since) OVER (PARTITION BY unit_key ORDER BY since) AS replaced_at FROM unit_attribute) e JOIN (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1) s) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key = ANY ($27::uuid[]) AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
            WHERE true
              AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $28::text IS NOT NULL AND (e.replaced_at <= a.exposed) IS NOT TRUE) e
          WHERE NOT late) e
        WHERE value <> ''
        GROUP BY 1, 2, 3) seen
      ORDER BY unit_key, is_after, distance, value
    ) source0_3 USING (unit_key)) g LIMIT 2000000) listed;

SELECT treatment, version, segment,
  count(*) FILTER (WHERE counts) AS assigned,
  count(*) FILTER (WHERE counts AND exposed_at <= coalesce($2::timestamptz, 'infinity')) AS exposed,
  count(*) FILTER (WHERE counts AND exposed_at > $2::timestamptz) AS late,
  count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
  count(*) FILTER (WHERE excluded) AS excluded
FROM (SELECT *, NOT excluded AND ($25::boolean OR NOT conflicting) AS counts FROM (
    SELECT a.treatment, a.version, a.assigned_at, CASE WHEN a.exposed_at IS NOT NULL THEN greatest(a.exposed_at, a.assigned_at) END AS exposed_at,
      a.unit_key IN (SELECT unit_key FROM exclusion) AS excluded,
      a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AS conflicting, CASE WHEN g.value IS NULL THEN 0 WHEN g.value = $3::text THEN 1 WHEN g.value = $4::text THEN 2 WHEN g.value = $5::text THEN 3 WHEN g.value = $6::text THEN 4 WHEN g.value = $7::text THEN 5 WHEN g.value = $8::text THEN 6 WHEN g.value = $9::text THEN 7 WHEN g.value = $10::text THEN 8 WHEN g.value = $11::text THEN 9 WHEN g.value = $12::text THEN 10 WHEN g.value = $13::text THEN 11 WHEN g.value = $14::text THEN 12 WHEN g.value = $15::text THEN 13 WHEN g.value = $16::text THEN 14 WHEN g.value = $17::text THEN 15 WHEN g.value = $18::text THEN 16 WHEN g.value = $19::text THEN 17 WHEN g.value = $20::text THEN 18 WHEN g.value = $21::text THEN 19 WHEN g.value = $22::text THEN 20 ELSE 20 END AS segment
    FROM (
      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
      FROM assignment a
      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE a.run_id = $1) a LEFT JOIN (SELECT * FROM unnest($23::uuid[], $24::text[]) loaded (unit_key, value)) g ON g.unit_key = a.unit_key
    WHERE true) found) unit
GROUP BY 1, 2, 3
ORDER BY 1, 2, 3;

-- $24 = 5m0s, $25 = 999.999ms, $26 = 5m0s, $27 = -1m0s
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
        sum(CASE WHEN fate = 'counts' THEN nullif(events - valued, 0) END) AS without_value,
        sum(CASE WHEN fate = 'corrected' THEN events END) AS corrected,
        sum(CASE WHEN fate = 'counts' AND cancelled THEN events END) AS cancelled,
        sum(CASE WHEN fate = 'stray' THEN events END) AS without_order,
        sum(CASE WHEN fate = 'out of range' THEN events END) AS out_of_range,
        sum(CASE WHEN fate = 'counts' THEN events END) AS volume,
        sum(CASE WHEN fate = 'counts' AND unsigned THEN events END) AS unsigned
      FROM (
        SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
          0 AS period, unsigned, 1 AS events, (digits IS NOT NULL)::integer AS valued,
          CASE WHEN is_void THEN 0 ELSE digits END AS value, abs(CASE WHEN is_void THEN 0 ELSE digits END) AS magnitude, scale
        FROM (
          SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
            WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $27::interval THEN 'before'
            WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
            stands AND is_void AS cancelled
          FROM (
            SELECT unit_key, treatment, exposed, unsigned, id, order_id, items_total, discounts, currency,
              out_of_range, is_late, placed_at, overruled, stands, comes_off, is_void,
              CASE WHEN stands THEN coalesce(first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
                  PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id), value)
              WHEN order_id IS NULL OR first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id) IS NOT NULL THEN value END AS value,
              CASE WHEN stands THEN coalesce(first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN digits END) OVER (
                  PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id), digits)
              WHEN order_id IS NULL OR first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id) IS NOT NULL THEN digits END AS digits,
              CASE WHEN stands THEN coalesce(first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN scale END) OVER (
                  PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id), scale)
              WHEN order_id IS NULL OR first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id) IS NOT NULL THEN scale END AS scale
            FROM (
              SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
                bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                      OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
              FROM (
                SELECT *, CASE WHEN first_at <= earliest + $24::interval THEN first_at
                  ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                  items_total >= 0 AND 1 = row_number() OVER (
                    PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                  ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                    occurred_at >= latest - $24::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                          OR items_total > 0 AND occurred_at + $25::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                          OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $26::interval) IS TRUE AS superseded,
                        sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                        sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                          min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                      FROM (SELECT *, late AS is_late FROM (SELECT *, (abs(coalesce(value, 0)) > 1e+19) AS out_of_range FROM (
                            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                              e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale
                            FROM event e JOIN (
                              SELECT a.id, a.unit_key, (a.treatment + 32768 * CASE WHEN g.value IS NULL THEN 0 WHEN g.value = $2::text THEN 1 WHEN g.value = $3::text THEN 2 WHEN g.value = $4::text THEN 3 WHEN g.value = $5::text THEN 4 WHEN g.value = $6::text THEN 5 WHEN g.value = $7::text THEN 6 WHEN g.value = $8::text THEN 7 WHEN g.value = $9::text THEN 8 WHEN g.value = $10::text THEN 9 WHEN g.value = $11::text THEN 10 WHEN g.value = $12::text THEN 11 WHEN g.value = $13::text THEN 12 WHEN g.value = $14::text THEN 13 WHEN g.value = $15::text THEN 14 WHEN g.value = $16::text THEN 15 WHEN g.value = $17::text THEN 16 WHEN g.value = $18::text THEN 17 WHEN g.value = $19::text THEN 18 WHEN g.value = $20::text THEN 19 WHEN g.value = $21::text THEN 20 ELSE 20 END)::integer AS treatment,
                                greatest(a.exposed_at, a.assigned_at) AS exposed
                              FROM (SELECT *, unit_key AS id FROM (
                                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                  FROM assignment a
                                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                  WHERE a.run_id = $1) s) a JOIN (SELECT * FROM unnest($22::uuid[], $23::text[]) loaded (unit_key, value)) g ON g.unit_key = a.unit_key
                              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                            WHERE e.type = 'purchase') e) dated) sent
                      WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                    ) marked) seen
                  WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
                ) timed) ranked
              WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) valued) purchase) a WHERE true) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $25 = 5m0s, $26 = 999.999ms, $27 = 5m0s, $28 = -1m0s
SELECT cell, coalesce(min(value) FILTER (WHERE floor($2::float8 * (total - 1)) + 1 BETWEEN below + 1 AND upto), 0) AS low, coalesce(min(value) FILTER (WHERE ceil($2::float8 * (total - 1)) + 1 BETWEEN below + 1 AND upto), 0) AS high, max(total) AS total
FROM (
  SELECT cell, value, sum(count(*)) OVER ascending - count(*) AS below, sum(count(*)) OVER ascending AS upto,
    (sum(count(*)) OVER (PARTITION BY cell))::bigint AS total
  FROM (
    SELECT unit_key, (treatment % 32768)::smallint AS cell, value FROM (SELECT unit_key, treatment, sum(value ORDER BY id) AS value FROM (
        SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
          WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $28::interval THEN 'before'
          WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
          stands AND is_void AS cancelled
        FROM (
          SELECT unit_key, treatment, exposed, unsigned, id, order_id, items_total, discounts, currency,
            out_of_range, is_late, placed_at, overruled, stands, comes_off, is_void,
            CASE WHEN stands THEN coalesce(first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id), value)
            WHEN order_id IS NULL OR first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
              PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id) IS NOT NULL THEN value END AS value,
            CASE WHEN stands THEN coalesce(first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN digits END) OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id), digits)
            WHEN order_id IS NULL OR first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
              PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id) IS NOT NULL THEN digits END AS digits,
            CASE WHEN stands THEN coalesce(first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN scale END) OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id), scale)
            WHEN order_id IS NULL OR first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
              PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id) IS NOT NULL THEN scale END AS scale
          FROM (
            SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
              bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                    OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
            FROM (
              SELECT *, CASE WHEN first_at <= earliest + $25::interval THEN first_at
                ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                items_total >= 0 AND 1 = row_number() OVER (
                  PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                  occurred_at >= latest - $25::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                        OR items_total > 0 AND occurred_at + $26::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                        OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $27::interval) IS TRUE AS superseded,
                      sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                      sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                        min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                    FROM (SELECT *, late AS is_late FROM (SELECT *, (abs(coalesce(value, 0)) > 1e+19) AS out_of_range FROM (
                          SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                            e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale
                          FROM event e JOIN (
                            SELECT a.id, a.unit_key, (a.treatment + 32768 * CASE WHEN g.value IS NULL THEN 0 WHEN g.value = $3::text THEN 1 WHEN g.value = $4::text THEN 2 WHEN g.value = $5::text THEN 3 WHEN g.value = $6::text THEN 4 WHEN g.value = $7::text THEN 5 WHEN g.value = $8::text THEN 6 WHEN g.value = $9::text THEN 7 WHEN g.value = $10::text THEN 8 WHEN g.value = $11::text THEN 9 WHEN g.value = $12::text THEN 10 WHEN g.value = $13::text THEN 11 WHEN g.value = $14::text THEN 12 WHEN g.value = $15::text THEN 13 WHEN g.value = $16::text THEN 14 WHEN g.value = $17::text THEN 15 WHEN g.value = $18::text THEN 16 WHEN g.value = $19::text THEN 17 WHEN g.value = $20::text THEN 18 WHEN g.value = $21::text THEN 19 WHEN g.value = $22::text THEN 20 ELSE 20 END)::integer AS treatment,
                              greatest(a.exposed_at, a.assigned_at) AS exposed
                            FROM (SELECT *, unit_key AS id FROM (
                                SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                FROM assignment a
                                LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                WHERE a.run_id = $1) s) a JOIN (SELECT * FROM unnest($23::uuid[], $24::text[]) loaded (unit_key, value)) g ON g.unit_key = a.unit_key
                            WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                          WHERE e.type = 'purchase') e) dated) sent
                    WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                  ) marked) seen
                WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
              ) timed) ranked
            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) valued) purchase) act
      WHERE fate = 'counts' AND NOT is_void AND value IS NOT NULL
      GROUP BY treatment, unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END
        HAVING bool_or(stands)) counted
    WHERE treatment IS NOT NULL) unranked
  GROUP BY cell, value
  WINDOW ascending AS (PARTITION BY cell ORDER BY value)) ranked GROUP BY cell;

-- $26 = 5m0s, $27 = 999.999ms, $28 = 5m0s, $29 = -1m0s
SELECT cell, coalesce(min(value) FILTER (WHERE floor($2::float8 * (total - 1)) + 1 BETWEEN below + 1 AND upto), 0) AS low, coalesce(min(value) FILTER (WHERE ceil($2::float8 * (total - 1)) + 1 BETWEEN below + 1 AND upto), 0) AS high, max(total) AS total
FROM (
  SELECT cell, value, sum(count(*)) OVER ascending - count(*) AS below, sum(count(*)) OVER ascending AS upto,
    (sum(count(*)) OVER (PARTITION BY cell))::bigint AS total
  FROM (
    SELECT unit_key, (treatment % 32768)::smallint AS cell, value FROM (SELECT unit_key, treatment, sum(value ORDER BY id) AS value FROM (
        SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
          WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $29::interval THEN 'before'
          WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
          stands AND is_void AS cancelled
        FROM (
          SELECT unit_key, treatment, exposed, unsigned, id, order_id, items_total, discounts, currency,
            out_of_range, is_late, placed_at, overruled, stands, comes_off, is_void,
            CASE WHEN stands THEN coalesce(first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id), value)
            WHEN order_id IS NULL OR first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
              PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id) IS NOT NULL THEN value END AS value,
            CASE WHEN stands THEN coalesce(first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN digits END) OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id), digits)
            WHEN order_id IS NULL OR first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
              PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id) IS NOT NULL THEN digits END AS digits,
            CASE WHEN stands THEN coalesce(first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN scale END) OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id), scale)
            WHEN order_id IS NULL OR first_value(CASE WHEN items_total >= 0 AND NOT distrusted AND value IS NOT NULL THEN value END) OVER (
              PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late ORDER BY NOT (items_total >= 0 AND NOT distrusted AND value IS NOT NULL), overruled, stands IS NOT TRUE, sequence_at DESC, id) IS NOT NULL THEN scale END AS scale
          FROM (
            SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
              bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                    OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
            FROM (
              SELECT *, CASE WHEN first_at <= earliest + $26::interval THEN first_at
                ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                items_total >= 0 AND 1 = row_number() OVER (
                  PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                  occurred_at >= latest - $26::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                        OR items_total > 0 AND occurred_at + $27::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                        OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $28::interval) IS TRUE AS superseded,
                      sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                      sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                        min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                    FROM (SELECT *, late AS is_late FROM (SELECT *, (abs(coalesce(value, 0)) > 1e+19) AS out_of_range FROM (
                          SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                            e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale
                          FROM event e JOIN (
                            SELECT a.id, a.unit_key, (a.treatment + 32768 * CASE WHEN g.value IS NULL THEN 0 WHEN g.value = $4::text THEN 1 WHEN g.value = $5::text THEN 2 WHEN g.value = $6::text THEN 3 WHEN g.value = $7::text THEN 4 WHEN g.value = $8::text THEN 5 WHEN g.value = $9::text THEN 6 WHEN g.value = $10::text THEN 7 WHEN g.value = $11::text THEN 8 WHEN g.value = $12::text THEN 9 WHEN g.value = $13::text THEN 10 WHEN g.value = $14::text THEN 11 WHEN g.value = $15::text THEN 12 WHEN g.value = $16::text THEN 13 WHEN g.value = $17::text THEN 14 WHEN g.value = $18::text THEN 15 WHEN g.value = $19::text THEN 16 WHEN g.value = $20::text THEN 17 WHEN g.value = $21::text THEN 18 WHEN g.value = $22::text THEN 19 WHEN g.value = $23::text THEN 20 ELSE 20 END)::integer AS treatment,
                              greatest(a.exposed_at, a.assigned_at) AS exposed
                            FROM (SELECT *, unit_key AS id FROM (
                                SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                FROM assignment a
                                LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                WHERE a.run_id = $1) s) a JOIN (SELECT * FROM unnest($24::uuid[], $25::text[]) loaded (unit_key, value)) g ON g.unit_key = a.unit_key
                            WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                          WHERE e.type = 'purchase') e) dated) sent
                    WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                  ) marked) seen
                WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
              ) timed) ranked
            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) valued) purchase) act
      WHERE fate = 'counts' AND NOT is_void AND value IS NOT NULL
      GROUP BY treatment, unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END
        HAVING bool_or(stands)) counted
    WHERE treatment IS NOT NULL AND treatment - $3::integer BETWEEN 0 AND 32767) unranked
  GROUP BY cell, value
  WINDOW ascending AS (PARTITION BY cell ORDER BY value)) ranked GROUP BY cell;

-- $3 = 1m0s, $4 = city, $6 = city, $7 = city, $8 = city, $9 = 999.999ms, $10 = 5m0s, $11 = 1ms, $13 = 1µs, $15 = 1m0s, $16 = city, $18 = city, $20 = 1m0s, $21 = city, $23 = city, $24 = city, $25 = city, $26 = 999.999ms, $27 = 5m0s, $28 = 1ms, $30 = 1µs, $32 = 1m0s, $33 = city, $35 = city, $38 = -1m0s
SELECT count(*) AS units, count(value) AS known, count(*) FILTER (WHERE value) AS after_exposure,
  count(buyer) AS converted, count(buyer) FILTER (WHERE value) AS late_converted
FROM (SELECT unit_key, coalesce(source0_0.value, source0_1.value, source0_2.value, source0_3.value) AS value FROM (SELECT a.unit_key FROM (
      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
      FROM assignment a
      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE a.run_id = $1) a WHERE a.exposed_at IS NOT NULL AND a.unit_key < $36::uuid AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) unit
  LEFT JOIN (
    SELECT unit_key, bool_and(known_at > exposed OR type = ANY ($2::text[]) AND known_at >= exposed - $3::interval) AS value
    FROM (
      SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $4::text) WHEN 'number' THEN trim_scale((e.properties -> $4::text)::numeric)::text
          ELSE e.properties ->> $4::text END) COLLATE "C" AS value, occurred_at AS known_at
      FROM (
        SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
        FROM event e JOIN (
          SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
            greatest(a.exposed_at, a.assigned_at) AS exposed
          FROM (SELECT *, unit_key AS id FROM (
              SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
              FROM assignment a
              LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
              WHERE a.run_id = $1) s) a
          WHERE a.exposed_at IS NOT NULL AND a.unit_key < $5::uuid AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
        WHERE true
          AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $6::text IS NOT NULL) e
      WHERE NOT late UNION ALL SELECT * FROM (
        SELECT unit_key, exposed, 'purchase' AS type, value, known_at
        FROM (
          SELECT *, min(valid_from) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER sent_later AS replaced_from
          FROM (
            SELECT *, CASE WHEN valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $9::interval PRECEDING AND $10::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $10::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $11::interval
              ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $9::interval PRECEDING AND $10::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $11::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $11::interval) END THEN sequence_at ELSE coalesce(valid_from, occurred_at) END AS known_at
            FROM (
              SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, false AS out_of_range, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                e.items_total, e.discounts, e.currency, e.order_id, e.sender, CASE WHEN e.properties ->> $7::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $8::text) WHEN 'number' THEN trim_scale((e.properties -> $8::text)::numeric)::text
                  ELSE e.properties ->> $8::text END) COLLATE "C" END AS value
              FROM event e JOIN (
                SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                  greatest(a.exposed_at, a.assigned_at) AS exposed
                FROM (SELECT *, unit_key AS id FROM (
                    SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                    FROM assignment a
                    LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                    WHERE a.run_id = $1) s) a
                WHERE a.exposed_at IS NOT NULL AND a.unit_key < $12::uuid AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
              WHERE e.type = 'purchase' AND e.order_id IS NOT NULL) purchase
            WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) dated
          WHERE value <> '' AND NOT late AND NOT (false)
          WINDOW sent_later AS (
              PARTITION BY unit_key, order_id ORDER BY sequence_at RANGE BETWEEN $13::interval FOLLOWING AND UNBOUNDED FOLLOWING)
        ) told
        WHERE (replaced_from <= known_at) IS NOT TRUE) ordered) seen
    WHERE value <> '' AND known_at <= exposed
    GROUP BY unit_key
  ) source0_0 USING (unit_key)
  LEFT JOIN (
    SELECT unit_key, bool_and(known_at > exposed OR type = ANY ($14::text[]) AND known_at >= exposed - $15::interval) AS value
    FROM (
      SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $16::text) WHEN 'number' THEN trim_scale((e.properties -> $16::text)::numeric)::text
          ELSE e.properties ->> $16::text END) COLLATE "C" AS value, occurred_at AS known_at
      FROM (
        SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
        FROM (SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties,
            NULL::smallint AS sender, NULL::text AS order_id, '' AS type,
            lead(since) OVER (PARTITION BY unit_key ORDER BY since) AS replaced_at FROM unit_attribute) e JOIN (
          SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
            greatest(a.exposed_at, a.assigned_at) AS exposed
          FROM (SELECT *, unit_key AS id FROM (
              SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
              FROM assignment a
              LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
              WHERE a.run_id = $1) s) a
          WHERE a.exposed_at IS NOT NULL AND a.unit_key < $17::uuid AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
        WHERE true
          AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $18::text IS NOT NULL AND (e.replaced_at <= a.exposed) IS NOT TRUE) e
      WHERE NOT late) seen
    WHERE value <> '' AND known_at <= exposed
    GROUP BY unit_key
  ) source0_1 USING (unit_key)
  LEFT JOIN (
    SELECT unit_key, bool_and(known_at > exposed OR type = ANY ($19::text[]) AND known_at >= exposed - $20::interval) AS value
    FROM (
      SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $21::text) WHEN 'number' THEN trim_scale((e.properties -> $21::text)::numeric)::text
          ELSE e.properties ->> $21::text END) COLLATE "C" AS value, occurred_at AS known_at
      FROM (
        SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
        FROM event e JOIN (
          SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
            greatest(a.exposed_at, a.assigned_at) AS exposed
          FROM (SELECT *, unit_key AS id FROM (
              SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
              FROM assignment a
              LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
              WHERE a.run_id = $1) s) a
          WHERE a.exposed_at IS NOT NULL AND a.unit_key < $22::uuid AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
        WHERE true
          AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $23::text IS NOT NULL) e
      WHERE NOT late UNION ALL SELECT * FROM (
        SELECT unit_key, exposed, 'purchase' AS type, value, known_at
        FROM (
          SELECT *, min(valid_from) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER sent_later AS replaced_from
          FROM (
            SELECT *, CASE WHEN valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $26::interval PRECEDING AND $27::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $27::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $28::interval
              ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $26::interval PRECEDING AND $27::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $28::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $28::interval) END THEN sequence_at ELSE coalesce(valid_from, occurred_at) END AS known_at
            FROM (
              SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, false AS out_of_range, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                e.items_total, e.discounts, e.currency, e.order_id, e.sender, CASE WHEN e.properties ->> $24::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $25::text) WHEN 'number' THEN trim_scale((e.properties -> $25::text)::numeric)::text
                  ELSE e.properties ->> $25::text END) COLLATE "C" END AS value
              FROM event e JOIN (
                SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                  greatest(a.exposed_at, a.assigned_at) AS exposed
                FROM (SELECT *, unit_key AS id FROM (
                    SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                    FROM assignment a
                    LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                    WHERE a.run_id = $1) s) a
                WHERE a.exposed_at IS NOT NULL AND a.unit_key < $29::uuid AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
              WHERE e.type = 'purchase' AND e.order_id IS NOT NULL) purchase
            WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) dated
          WHERE value <> '' AND NOT late AND NOT (false)
          WINDOW sent_later AS (
              PARTITION BY unit_key, order_id ORDER BY sequence_at RANGE BETWEEN $30::interval FOLLOWING AND UNBOUNDED FOLLOWING)
        ) told
        WHERE (replaced_from <= known_at) IS NOT TRUE) ordered) seen
    WHERE value <> ''
    GROUP BY unit_key
  ) source0_2 USING (unit_key)
  LEFT JOIN (
    SELECT unit_key, bool_and(known_at > exposed OR type = ANY ($31::text[]) AND known_at >= exposed - $32::interval) AS value
    FROM (
      SELECT unit_key, exposed, type, (CASE jsonb_typeof(e.properties -> $33::text) WHEN 'number' THEN trim_scale((e.properties -> $33::text)::numeric)::text
          ELSE e.properties ->> $33::text END) COLLATE "C" AS value, occurred_at AS known_at
      FROM (
        SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.type, e.properties
        FROM (SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties,
            NULL::smallint AS sender, NULL::text AS order_id, '' AS type,
            lead(since) OVER (PARTITION BY unit_key ORDER BY since) AS replaced_at FROM unit_attribute) e JOIN (
          SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
            greatest(a.exposed_at, a.assigned_at) AS exposed
          FROM (SELECT *, unit_key AS id FROM (
              SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
              FROM assignment a
              LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
              WHERE a.run_id = $1) s) a
          WHERE a.exposed_at IS NOT NULL AND a.unit_key < $34::uuid AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
        WHERE true
          AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND e.properties ->> $35::text IS NOT NULL AND (e.replaced_at <= a.exposed) IS NOT TRUE) e
      WHERE NOT late) seen
    WHERE value <> ''
    GROUP BY unit_key
  ) source0_3 USING (unit_key)) timing
LEFT JOIN (
  SELECT DISTINCT unit_key AS buyer FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key < $37::uuid AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
    WHERE e.type = 'purchase') outcome
  WHERE NOT late AND occurred_at >= exposed + $38::interval
) converted ON buyer = timing.unit_key;
