-- $2 = -24h0m0s, $3 = 1µs, $4 = -24h0m0s, $5 = -24h0m0s, $6 = -2160h0m0s, $7 = -2160h0m0s, $8 = -24h0m0s
SELECT count(*) AS orders FROM (
  SELECT order_id FROM (
    SELECT unit_key, order_id, is_rebuilt, valid_from IS NOT NULL AND received_at > exposed
      AND (is_rebuilt OR coalesce(created_at, received_at) > exposed + $2::interval) AS is_unknown
    FROM (
      SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed + $5::interval AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.order_id, e.items_total, e.valid_from, e.created_at, e.received_at,
        (e.created_at + $3::interval = e.valid_from) IS TRUE AS is_rebuilt
      FROM event e JOIN (
        SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
          greatest(a.exposed_at, a.assigned_at) AS exposed
        FROM (SELECT *, unit_key AS id FROM (
            SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
            FROM assignment a
            LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1) s) a
        WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
      WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed + $4::interval)) AND e.occurred_at >= a.exposed + $6::interval) purchase
    WHERE NOT late AND items_total >= 0 AND occurred_at >= exposed + $7::interval AND occurred_at < exposed + $8::interval) totals
  GROUP BY unit_key, order_id HAVING bool_and(is_unknown) OR bool_or(is_unknown AND NOT is_rebuilt)
) unknown_orders;

-- $2 = 5m0s, $3 = 999.999ms, $4 = 5m0s, $5 = -1m0s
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
        sum(CASE WHEN fate = 'corrected' THEN events END) AS corrected,
        sum(CASE WHEN fate = 'counts' AND cancelled THEN events END) AS cancelled,
        sum(CASE WHEN fate = 'stray' THEN events END) AS without_order,
        NULL::integer AS out_of_range,
        sum(CASE WHEN fate = 'counts' THEN events END) AS volume,
        sum(CASE WHEN fate = 'counts' AND unsigned THEN events END) AS unsigned
      FROM (
        SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
          0 AS period, unsigned, 1 AS events, (0::numeric IS NOT NULL)::integer AS valued,
          CASE WHEN is_void THEN 0 ELSE 0::numeric END AS value, abs(CASE WHEN is_void THEN 0 ELSE 0::numeric END) AS magnitude, scale
        FROM (
          SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
            WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $5::interval THEN 'before'
            WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
            stands AND is_void AS cancelled
          FROM (
            SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
              bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                    OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
            FROM (
              SELECT *, CASE WHEN first_at <= earliest + $2::interval THEN first_at
                ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                items_total >= 0 AND 1 = row_number() OVER (
                  PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                  occurred_at >= latest - $2::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                        OR items_total > 0 AND occurred_at + $3::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                        OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $4::interval) IS TRUE AS superseded,
                      sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                      sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                        min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                    FROM (SELECT *, late AS is_late FROM (SELECT *, false AS out_of_range FROM (
                          SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                            e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale
                          FROM event e JOIN (
                            SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                              greatest(a.exposed_at, a.assigned_at) AS exposed
                            FROM (SELECT *, unit_key AS id FROM (
                                SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                FROM assignment a
                                LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                WHERE a.run_id = $1) s) a
                            WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                          WHERE e.type = 'purchase') e) dated) sent
                    WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                  ) marked) seen
                WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
              ) timed) ranked
            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) a WHERE true) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = 5m0s, $3 = 999.999ms, $4 = 5m0s, $5 = 1ms, $6 = 999.999ms, $7 = 5m0s, $8 = -336h0m0s, $9 = -1m0s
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
        sum(CASE WHEN fate = 'corrected' THEN events END) AS corrected,
        sum(CASE WHEN fate = 'counts' AND cancelled THEN events END) AS cancelled,
        sum(CASE WHEN fate = 'stray' THEN events END) AS without_order,
        NULL::integer AS out_of_range,
        sum(CASE WHEN fate = 'counts' THEN events END) AS volume,
        sum(CASE WHEN fate = 'counts' AND unsigned THEN events END) AS unsigned
      FROM (
        SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
          0 AS period, unsigned, 1 AS events, (0::numeric IS NOT NULL)::integer AS valued,
          CASE WHEN is_void THEN 0 ELSE 0::numeric END AS value, abs(CASE WHEN is_void THEN 0 ELSE 0::numeric END) AS magnitude, scale
        FROM (
          SELECT *, CASE WHEN is_late OR placed_at > exposed THEN 'after' WHEN out_of_range THEN 'out of range'
            WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $8::interval THEN 'before' WHEN placed_at >= exposed + $9::interval THEN 'outside'
            WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
            stands AND is_void AS cancelled
          FROM (
            SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
              bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                    OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
            FROM (
              SELECT *, CASE WHEN first_at <= earliest + $2::interval THEN first_at
                ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                items_total >= 0 AND 1 = row_number() OVER (
                  PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                  occurred_at >= latest - $2::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                        OR items_total > 0 AND occurred_at + $6::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                        OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $7::interval) IS TRUE AS superseded,
                      sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                      sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                        min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                    FROM (
                      SELECT *, (late OR sequence_at > exposed AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $3::interval PRECEDING AND $4::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $4::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $5::interval
                          ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $3::interval PRECEDING AND $4::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $5::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $5::interval) END) IS TRUE AS is_late
                      FROM (SELECT *, false AS out_of_range FROM (
                          SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                            e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale
                          FROM event e JOIN (
                            SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                              greatest(a.exposed_at, a.assigned_at) AS exposed
                            FROM (SELECT *, unit_key AS id FROM (
                                SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                FROM assignment a
                                LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                WHERE a.run_id = $1) s) a
                            WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                          WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed))) e) dated
                      WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) sent
                    WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                  ) marked) seen
                WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
              ) timed) ranked
            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) a WHERE true) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $5 = infinity, $6 = 5m0s
WITH unit_sample AS MATERIALIZED (
  SELECT DISTINCT coalesce(m.person, x.unit_key) AS person
  FROM (SELECT unit_key FROM (SELECT unit_key, run_id FROM exposure ORDER BY unit_key, run_id LIMIT 100000) low WHERE run_id = $1 LIMIT 1000) x
  LEFT JOIN LATERAL (SELECT person FROM alias WHERE unit_key = x.unit_key OFFSET 0) m ON true
), sample AS MATERIALIZED (
  SELECT person, ids, e.* FROM unit_sample
  CROSS JOIN LATERAL (SELECT ARRAY(SELECT unit_key FROM alias WHERE person = unit_sample.person UNION SELECT unit_sample.person) AS ids OFFSET 0) merged
  CROSS JOIN LATERAL unnest(ids) AS own (key)
  CROSS JOIN LATERAL (
    SELECT * FROM event WHERE unit_key = own.key AND occurred_at BETWEEN $3 AND $4 AND btrim(type, '()') = ANY ($2) AND received_at <= $5
      AND (valid_from > $4) IS NOT TRUE AND (isfinite(received_at) AND isfinite(created_at) AND isfinite(valid_from)) IS NOT FALSE
    ORDER BY occurred_at DESC LIMIT 100
  ) e
)
SELECT (SELECT count(*) FROM unit_sample) AS units, person, unit_key, type, occurred_at, value, coalesce(items_total, 0) AS items_total,
  coalesce(discounts, 0) AS discounts, coalesce(currency::text, '') AS currency, coalesce(order_id, '') AS order_id,
  coalesce(properties ->> 'item', '') AS item, received_at, created_at, valid_from, (created_at IS NULL AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) AS is_file_row, (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AS is_version,
  is_from_sql IS TRUE AS is_from_sql,
  id::text IN (SELECT properties ->> 'repeats_event' FROM sample WHERE properties ->> 'repeats_event' IS NOT NULL) AS has_skipped_row,
  (items_total > 0) IS TRUE AND order_id IS NOT NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND EXISTS (
  SELECT FROM event e
  WHERE e.order_id = sample.order_id AND (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL) AND e.type = 'purchase' AND e.unit_key <> ALL (ids) AND e.received_at <= $5
    AND ((substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) OR (created_at IS NULL AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) AND e.items_total > 0)
    AND e.occurred_at BETWEEN sample.occurred_at - $6::interval AND sample.occurred_at + $6::interval
    AND (SELECT type FROM unit WHERE key = e.unit_key) = (SELECT type FROM unit WHERE key = sample.unit_key)
    OFFSET 0) AS has_other_buyer
FROM sample
WHERE type = ANY ($2) AND (order_id IS NULL OR coalesce(sender, 1) = 1)
ORDER BY occurred_at, id;
