-- $3 = 5m0s, $4 = 999.999ms, $5 = 5m0s, $6 = -1m0s, $8 = 5m0s, $9 = 999.999ms, $10 = 5m0s, $11 = 1ms, $12 = 999.999ms, $13 = 5m0s, $14 = -336h0m0s, $15 = -1m0s
SELECT period, sign, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(amount), 0)::text AS sum, coalesce(sum(amount * amount), 0)::text AS squares, count(*) FILTER (WHERE is_capped) AS capped,
  coalesce(sum(volume), 0)::text AS exact_volume, coalesce(sum(unsigned), 0)::text AS exact_unsigned,
  coalesce(sum(before_exposure), 0)::bigint AS before_exposure, coalesce(sum(after_stop), 0)::bigint AS after_stop, coalesce(sum(without_value), 0)::bigint AS without_value,
  coalesce(sum(corrected), 0)::bigint AS corrected, coalesce(sum(cancelled), 0)::bigint AS cancelled, coalesce(sum(without_order), 0)::bigint AS without_order,
  coalesce(sum(out_of_range), 0)::bigint AS out_of_range,
  count(*) FILTER (WHERE other <> 0) AS others, count(*) FILTER (WHERE amount <> 0 AND other = 0) AS alone, coalesce(sum(other), 0)::text AS other,
  coalesce(sum(other * other), 0)::text AS other_squares, coalesce(sum(amount * other), 0)::text AS products,
  coalesce(sum(CASE WHEN other <> 0 THEN amount ELSE 0 END), 0)::text AS paired
FROM (
  SELECT *, CASE WHEN is_capped THEN 1 ELSE value END AS amount
  FROM (SELECT *, false AS is_capped FROM (
      SELECT *, CASE sign WHEN 1 THEN begins ELSE ends END AS period
      FROM (
        SELECT unit_key, treatment, currency, bool_or(acted) OVER past AS acted, sum(counted) OVER past AS counted, sum(value) OVER past AS value,
          sum(other) OVER past AS other, 0 AS before_exposure, 0 AS after_stop, 0 AS without_value,
          0 AS corrected, 0 AS cancelled, 0 AS without_order,
          0 AS out_of_range, 0 AS volume, 0 AS unsigned, period AS begins, lead(period) OVER past AS ends
        FROM (
          SELECT unit_key, treatment, currency, period, bool_or(acted) AS acted,
            sum(events) FILTER (WHERE fate = 'counts') AS counted, coalesce(sum(value) FILTER (WHERE fate = 'counts'), 0) AS value, coalesce(sum(value) FILTER (WHERE fate = 'other'), 0) AS other
          FROM (
            SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
              width_bucket(greatest(exposed, placed_at), $2::timestamptz[]) AS period, unsigned, 1 AS events, ((stands AND NOT cancelled)::int::numeric IS NOT NULL)::integer AS valued,
              CASE WHEN is_void THEN 0 ELSE (stands AND NOT cancelled)::int::numeric END AS value, abs(CASE WHEN is_void THEN 0 ELSE (stands AND NOT cancelled)::int::numeric END) AS magnitude, scale
            FROM (
              SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
                WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $6::interval THEN 'before'
                WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
                stands AND is_void AS cancelled
              FROM (
                SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
                  bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                        OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
                FROM (
                  SELECT *, CASE WHEN first_at <= earliest + $3::interval THEN first_at
                    ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                    items_total >= 0 AND 1 = row_number() OVER (
                      PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                    ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                      occurred_at >= latest - $3::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                            OR items_total > 0 AND occurred_at + $4::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                            OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $5::interval) IS TRUE AS superseded,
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
                WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) a WHERE true
            UNION ALL
            SELECT unit_key, treatment, currency, 'other', false, false, period, unsigned, events, valued, value, magnitude, scale FROM (
              SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
                width_bucket(greatest(exposed, placed_at), $7::timestamptz[]) AS period, unsigned, 1 AS events, ((stands AND NOT cancelled)::int::numeric IS NOT NULL)::integer AS valued,
                CASE WHEN is_void THEN 0 ELSE (stands AND NOT cancelled)::int::numeric END AS value, abs(CASE WHEN is_void THEN 0 ELSE (stands AND NOT cancelled)::int::numeric END) AS magnitude, scale
              FROM (
                SELECT *, CASE WHEN is_late OR placed_at > exposed THEN 'after' WHEN out_of_range THEN 'out of range'
                  WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $14::interval THEN 'before' WHEN placed_at >= exposed + $15::interval THEN 'outside'
                  WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
                  stands AND is_void AS cancelled
                FROM (
                  SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
                    bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                          OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
                  FROM (
                    SELECT *, CASE WHEN first_at <= earliest + $8::interval THEN first_at
                      ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                      items_total >= 0 AND 1 = row_number() OVER (
                        PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                      ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                        occurred_at >= latest - $8::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                              OR items_total > 0 AND occurred_at + $12::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                              OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $13::interval) IS TRUE AS superseded,
                            sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                            sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                              min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                          FROM (
                            SELECT *, (late OR sequence_at > exposed AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $9::interval PRECEDING AND $10::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $10::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $11::interval
                                ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $9::interval PRECEDING AND $10::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $11::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $11::interval) END) IS TRUE AS is_late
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
                  WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) a WHERE true) other WHERE fate = 'counts') act
          WHERE fate IN ('counts', 'other', 'pair')
          GROUP BY unit_key, treatment, currency, period
        ) did
        WINDOW past AS (PARTITION BY unit_key, treatment, currency ORDER BY period)) did, (VALUES (1), (-1)) change (sign)
      WHERE (sign = 1 OR ends IS NOT NULL) AND begins IS DISTINCT FROM ends) unit) unit
) unit
GROUP BY period, sign, treatment, currency, is_capped;
