-- $3 = 59m59.999999s, $7 = -24h0m0s, $8 = -24h0m0s, $9 = -2160h0m0s, $10 = 5m0s, $11 = -24h0m0s, $12 = 999.999ms, $13 = 5m0s, $14 = 1ms, $15 = 999.999ms, $16 = 5m0s, $17 = -24h0m0s, $18 = -2160h0m0s, $19 = -24h0m0s, $20 = -336h0m0s
SELECT treatment AS cell, width_bucket(exposed + $3::interval, $4::timestamptz[]) AS period, concat_ws(',', sum(z0), sum(z1), sum(z2), sum(z3), sum(z4), sum(z5), sum(z0 * z0), sum(z0 * z1), sum(z0 * z2), sum(z0 * z3), sum(z0 * z4), sum(z0 * z5), sum(z1 * z1), sum(z1 * z2), sum(z1 * z3), sum(z1 * z4), sum(z1 * z5), sum(z2 * z2), sum(z2 * z3), sum(z2 * z4), sum(z2 * z5), sum(z3 * z3), sum(z3 * z4), sum(z3 * z5), sum(z4 * z4), sum(z4 * z5), sum(z5 * z5)) AS moments
FROM (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
    SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
      count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $20::interval) AS recent
    FROM (
      SELECT unit_key, treatment, exposed, placed_at AS occurred_at, stands AND NOT cancelled AS is_counted,
        CASE WHEN is_void THEN 0 ELSE items_total - coalesce(discounts, 0) END AS amount
      FROM (
        SELECT *, CASE WHEN is_late OR placed_at > exposed + $17::interval THEN 'after' WHEN out_of_range THEN 'out of range'
          WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $18::interval THEN 'outside' WHEN placed_at >= exposed + $19::interval THEN 'outside'
          WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
          stands AND is_void AS cancelled
        FROM (SELECT *
          FROM (SELECT *, first_value(CASE WHEN (superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE THEN false ELSE told0 END) OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
              ORDER BY (sent_first OR NOT distrusted) IS NOT TRUE, tells0 IS NOT TRUE, items_total < 0, superseded, NOT ((superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE),
                abs((extract(epoch FROM least(greatest(occurred_at, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(coalesce(placed_at, occurred_at), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint), sequence_at, id) AS decided0 FROM (
              SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
                bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                      OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
              FROM (
                SELECT *, CASE WHEN first_at <= earliest + $10::interval THEN first_at
                  ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                  items_total >= 0 AND 1 = row_number() OVER (
                    PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                  ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                    occurred_at >= latest - $10::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                          OR items_total > 0 AND occurred_at + $15::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                          OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $16::interval) IS TRUE AS superseded,
                        sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                        sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                          min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                      FROM (
                        SELECT *, (late OR sequence_at > exposed + $11::interval AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $12::interval PRECEDING AND $13::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $13::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $14::interval
                            ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $12::interval PRECEDING AND $13::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $14::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $14::interval) END) IS TRUE AS is_late
                        FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
                            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed + $8::interval AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                              e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $5::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $6::jsonb) AS told0
                            FROM event e JOIN (
                              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                                greatest(a.exposed_at, a.assigned_at) AS exposed
                              FROM (SELECT *, unit_key AS id FROM (
                                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                  FROM assignment a
                                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                  WHERE a.run_id = $1) s) a
                              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                            WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed + $7::interval)) AND e.occurred_at >= a.exposed + $9::interval) e) dated
                        WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) sent
                      WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                    ) marked) seen
                  WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
                ) timed) ranked
              WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) told) told
          WHERE true AND decided0) purchase) judged WHERE fate = 'counts') earlier
    GROUP BY unit_key, treatment, exposed) totals) history
WHERE exposed < $2::timestamptz
GROUP BY 1, 2;

-- $3 = 59m59.999999s, $5 = rounds, $6 = -336h0m0s, $7 = -1m0s, $8 = rounds, $9 = -336h0m0s, $10 = -1m0s, $13 = 5m0s, $14 = 999.999ms, $15 = 5m0s, $16 = -1m0s
SELECT period, sign, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(amount), 0)::text AS sum, coalesce(sum(amount * amount), 0)::text AS squares, count(*) FILTER (WHERE is_capped) AS capped,
  coalesce(sum(volume), 0)::text AS exact_volume, coalesce(sum(unsigned), 0)::text AS exact_unsigned,
  coalesce(sum(before_exposure), 0)::bigint AS before_exposure, coalesce(sum(after_stop), 0)::bigint AS after_stop, coalesce(sum(without_value), 0)::bigint AS without_value,
  coalesce(sum(corrected), 0)::bigint AS corrected, coalesce(sum(cancelled), 0)::bigint AS cancelled, coalesce(sum(without_order), 0)::bigint AS without_order,
  coalesce(sum(out_of_range), 0)::bigint AS out_of_range
FROM (
  SELECT *, CASE WHEN is_capped THEN 1 ELSE value END AS amount
  FROM (SELECT *, false AS is_capped FROM (
      SELECT *, CASE sign WHEN 1 THEN begins ELSE ends END AS period
      FROM (
        SELECT unit_key, treatment, step::text AS currency, true AS acted, 1::bigint AS counted, 0::numeric AS value, 0 AS before_exposure, 0 AS after_stop, 0 AS without_value,
          0 AS corrected, 0 AS cancelled, 0 AS without_order,
          0 AS out_of_range, 0 AS volume, 0 AS unsigned, period AS begins, lead(period) OVER past AS ends
        FROM (SELECT *, width_bucket(entered, $2::timestamptz[]) AS period FROM (WITH step1 AS (
              SELECT unit_key, treatment, min(exposed) AS exposed, min(occurred_at) AS reached, min(occurred_at) AS began, bool_and(unsigned) AS unsigned,
                (array_agg(e.id ORDER BY e.occurred_at, e.demand, e.id))[:1] AS used
              FROM (SELECT *, 0 AS demand FROM (SELECT * FROM (
                    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id
                    FROM event e JOIN (
                      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                        greatest(a.exposed_at, a.assigned_at) AS exposed
                      FROM (SELECT *, unit_key AS id FROM (
                          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                          FROM assignment a
                          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                          WHERE a.run_id = $1) s) a
                      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                    WHERE e.type = $5::text AND e.occurred_at >= a.exposed + $6::interval) seen WHERE NOT late AND occurred_at >= exposed + $7::interval) own) e
              GROUP BY unit_key, treatment HAVING greatest(min(exposed), min(occurred_at)) < $4::timestamptz), step2 AS (
              SELECT s.unit_key, s.treatment, s.exposed, greatest(s.reached, min(e.occurred_at)) AS reached, s.began, bool_and(e.unsigned) AS unsigned,
                array_cat(s.used, NULL::uuid[]) AS used
              FROM step1 s JOIN (SELECT * FROM (
                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id
                  FROM event e JOIN (
                    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                      greatest(a.exposed_at, a.assigned_at) AS exposed
                    FROM (SELECT *, unit_key AS id FROM (
                        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                        FROM assignment a
                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                        WHERE a.run_id = $1) s) a
                    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                  WHERE e.type = $8::text AND e.occurred_at >= a.exposed + $9::interval) seen WHERE NOT late AND occurred_at >= exposed + $10::interval) e ON e.unit_key = s.unit_key AND e.treatment = s.treatment
              WHERE (e.occurred_at >= s.reached OR e.occurred_at = date_bin('1 second', s.reached, 'epoch')) AND e.occurred_at <= s.began + $3::interval AND array_position(s.used, e.id) IS NULL
              GROUP BY s.unit_key, s.treatment, s.exposed, s.reached, s.began, s.used), step3 AS (
              SELECT s.unit_key, s.treatment, s.exposed, greatest(s.reached, min(e.occurred_at)) AS reached, s.began, bool_and(e.unsigned) AS unsigned,
                array_cat(s.used, NULL::uuid[]) AS used
              FROM step2 s JOIN (
                SELECT unit_key, treatment, exposed, placed_at AS occurred_at, id, unsigned
                FROM (
                  SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
                    WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $16::interval THEN 'before'
                    WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
                    stands AND is_void AS cancelled
                  FROM (SELECT *
                    FROM (SELECT *, first_value(CASE WHEN (superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE THEN false ELSE told0 END) OVER (
                          PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                        ORDER BY (sent_first OR NOT distrusted) IS NOT TRUE, tells0 IS NOT TRUE, items_total < 0, superseded, NOT ((superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE),
                          abs((extract(epoch FROM least(greatest(occurred_at, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(coalesce(placed_at, occurred_at), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint), sequence_at, id) AS decided0 FROM (
                        SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
                          bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                                OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
                        FROM (
                          SELECT *, CASE WHEN first_at <= earliest + $13::interval THEN first_at
                            ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                            items_total >= 0 AND 1 = row_number() OVER (
                              PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                            ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                              occurred_at >= latest - $13::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                                    OR items_total > 0 AND occurred_at + $14::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                                    OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $15::interval) IS TRUE AS superseded,
                                  sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                                  sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                                    min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                                FROM (SELECT *, late AS is_late FROM (SELECT *, false AS out_of_range FROM (
                                      SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                        e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $11::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $12::jsonb) AS told0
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
                        WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) told) told
                    WHERE true AND decided0) purchase) judged
                WHERE fate = 'counts' AND stands AND NOT cancelled) e ON e.unit_key = s.unit_key AND e.treatment = s.treatment
              WHERE (e.occurred_at >= s.reached OR e.occurred_at = date_bin('1 second', s.reached, 'epoch')) AND e.occurred_at <= s.began + $3::interval
              GROUP BY s.unit_key, s.treatment, s.exposed, s.reached, s.began, s.used) SELECT unit_key, treatment, 1 AS step, greatest(exposed, began) + $3::interval AS entered, unsigned FROM step1 UNION ALL SELECT unit_key, treatment, 2 AS step, greatest(exposed, began) + $3::interval AS entered, unsigned FROM step2 UNION ALL SELECT unit_key, treatment, 3 AS step, greatest(exposed, began) + $3::interval AS entered, unsigned FROM step3) taken) taken
        WINDOW past AS (PARTITION BY unit_key, treatment ORDER BY step)) did, (VALUES (1), (-1)) change (sign)
      WHERE (sign = 1 OR ends IS NOT NULL) AND begins IS DISTINCT FROM ends) unit) unit
) unit
GROUP BY period, sign, treatment, currency, is_capped;
