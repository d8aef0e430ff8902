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
        sum(CASE WHEN fate = 'out of range' THEN events END) AS out_of_range,
        sum(CASE WHEN fate = 'counts' THEN events END) AS volume,
        sum(CASE WHEN fate = 'counts' AND unsigned THEN events END) AS unsigned
      FROM (
        SELECT unit_key, treatment, currency::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
          0 AS period, unsigned, 1 AS events, (items_total::numeric - coalesce(discounts, 0) IS NOT NULL)::integer AS valued,
          CASE WHEN is_void THEN 0 ELSE items_total::numeric - coalesce(discounts, 0) END AS value, abs(CASE WHEN is_void THEN 0 ELSE items_total::numeric - coalesce(discounts, 0) END) AS magnitude, scale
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
                    FROM (SELECT *, late AS is_late FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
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

-- $3 = 5m0s, $4 = 999.999ms, $5 = 5m0s, $6 = -1m0s
SELECT cell, coalesce(min(value) FILTER (WHERE floor($2::float8 * (total - 1)) + 1 BETWEEN below + 1 AND upto), 0) AS low, coalesce(min(value) FILTER (WHERE ceil($2::float8 * (total - 1)) + 1 BETWEEN below + 1 AND upto), 0) AS high, max(total) AS total
FROM (
  SELECT cell, value, sum(count(*)) OVER ascending - count(*) AS below, sum(count(*)) OVER ascending AS upto,
    (sum(count(*)) OVER (PARTITION BY cell))::bigint AS total
  FROM (
    SELECT unit_key, (treatment % 32768)::smallint AS cell, value FROM (
      SELECT unit_key, treatment, currency::text AS currency, sum(items_total::numeric - coalesce(discounts, 0))::float8 AS value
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
                  FROM (SELECT *, late AS is_late FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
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
          WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) act
      WHERE fate = 'counts' AND NOT is_void
      GROUP BY treatment, currency, unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END
        HAVING bool_or(stands)) counted
    WHERE currency = $7::text AND treatment IS NOT NULL) unranked
  GROUP BY cell, value
  WINDOW ascending AS (PARTITION BY cell ORDER BY value)) ranked GROUP BY cell;

-- $4 = 5m0s, $5 = 999.999ms, $6 = 5m0s, $7 = -1m0s
SELECT cell, count(*) AS units, sum(events) AS events, sum(events * events) AS events_squared,
  sum(below) AS below, sum(below * below) AS below_squared, sum(below * events) AS below_products,
  sum(above) AS above, sum(above * above) AS above_squared, sum(above * events) AS above_products
FROM (
  SELECT cell, count(*) AS events, count(*) FILTER (WHERE value < threshold) AS below, count(*) FILTER (WHERE value > threshold) AS above
  FROM (SELECT *, CASE cell
      WHEN 0 THEN $2::float8
      WHEN 1 THEN $3::float8 END AS threshold FROM (
      SELECT unit_key, (treatment % 32768)::smallint AS cell, value FROM (
        SELECT unit_key, treatment, currency::text AS currency, sum(items_total::numeric - coalesce(discounts, 0))::float8 AS value
        FROM (
          SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
            WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $7::interval THEN 'before'
            WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
            stands AND is_void AS cancelled
          FROM (
            SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
              bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                    OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
            FROM (
              SELECT *, CASE WHEN first_at <= earliest + $4::interval THEN first_at
                ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                items_total >= 0 AND 1 = row_number() OVER (
                  PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                  occurred_at >= latest - $4::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                        OR items_total > 0 AND occurred_at + $5::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                        OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $6::interval) IS TRUE AS superseded,
                      sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                      sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                        min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                    FROM (SELECT *, late AS is_late FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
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
            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) act
        WHERE fate = 'counts' AND NOT is_void
        GROUP BY treatment, currency, unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END
          HAVING bool_or(stands)) counted
      WHERE currency = $8::text AND treatment IS NOT NULL) v) v GROUP BY cell, unit_key
) unit GROUP BY cell;

-- $38 = 5m0s, $39 = 999.999ms, $40 = 5m0s, $41 = -1m0s
SELECT * FROM (SELECT cell, value, below::bigint AS below, upto::bigint AS upto FROM (
    SELECT cell, value, sum(count(*)) OVER ascending - count(*) AS below, sum(count(*)) OVER ascending AS upto,
      (sum(count(*)) OVER (PARTITION BY cell))::bigint AS total
    FROM (
      SELECT unit_key, (treatment % 32768)::smallint AS cell, value FROM (
        SELECT unit_key, treatment, currency::text AS currency, sum(items_total::numeric - coalesce(discounts, 0))::float8 AS value
        FROM (
          SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
            WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $41::interval THEN 'before'
            WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
            stands AND is_void AS cancelled
          FROM (
            SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
              bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                    OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
            FROM (
              SELECT *, CASE WHEN first_at <= earliest + $38::interval THEN first_at
                ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                items_total >= 0 AND 1 = row_number() OVER (
                  PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                  occurred_at >= latest - $38::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                        OR items_total > 0 AND occurred_at + $39::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                        OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $40::interval) IS TRUE AS superseded,
                      sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                      sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                        min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                    FROM (SELECT *, late AS is_late FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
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
            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) act
        WHERE fate = 'counts' AND NOT is_void
        GROUP BY treatment, currency, unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END
          HAVING bool_or(stands)) counted
      WHERE currency = $42::text AND treatment IS NOT NULL) unranked
    GROUP BY cell, value
    WINDOW ascending AS (PARTITION BY cell ORDER BY value)) ranked) ranked
WHERE CASE cell
  WHEN 0 THEN upto >= $2::bigint AND below < $3::bigint AND upto - upto % $4::bigint > below
  OR upto >= $5::bigint AND below < $6::bigint AND upto - upto % $7::bigint > below
  OR upto >= $8::bigint AND below < $9::bigint AND upto - upto % $10::bigint > below
  OR upto >= $11::bigint AND below < $12::bigint AND upto - upto % $13::bigint > below
  OR upto >= $14::bigint AND below < $15::bigint AND upto - upto % $16::bigint > below
  OR upto >= $17::bigint AND below < $18::bigint AND upto - upto % $19::bigint > below
  WHEN 1 THEN upto >= $20::bigint AND below < $21::bigint AND upto - upto % $22::bigint > below
  OR upto >= $23::bigint AND below < $24::bigint AND upto - upto % $25::bigint > below
  OR upto >= $26::bigint AND below < $27::bigint AND upto - upto % $28::bigint > below
  OR upto >= $29::bigint AND below < $30::bigint AND upto - upto % $31::bigint > below
  OR upto >= $32::bigint AND below < $33::bigint AND upto - upto % $34::bigint > below
  OR upto >= $35::bigint AND below < $36::bigint AND upto - upto % $37::bigint > below END
ORDER BY cell, value;
