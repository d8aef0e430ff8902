-- $5 = -24h0m0s, $6 = -24h0m0s, $7 = -2160h0m0s, $8 = 5m0s, $9 = -24h0m0s, $10 = 999.999ms, $11 = 5m0s, $12 = 1ms, $13 = 999.999ms, $14 = 5m0s, $15 = -24h0m0s, $16 = -2160h0m0s, $17 = -24h0m0s, $18 = -336h0m0s
SELECT treatment AS cell, 0 AS period, concat_ws(',', sum(z0), sum(z1), sum(z2), sum(z3), sum(z4), sum(z5), sum(z0 * z0), sum(z0 * z1), sum(z0 * z2), sum(z0 * z3), sum(z0 * z4), sum(z0 * z5), sum(z1 * z1), sum(z1 * z2), sum(z1 * z3), sum(z1 * z4), sum(z1 * z5), sum(z2 * z2), sum(z2 * z3), sum(z2 * z4), sum(z2 * z5), sum(z3 * z3), sum(z3 * z4), sum(z3 * z5), sum(z4 * z4), sum(z4 * z5), sum(z5 * z5)) AS moments
FROM (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
    SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
      count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $18::interval) AS recent
    FROM (
      SELECT unit_key, treatment, exposed, placed_at AS occurred_at, stands AND NOT cancelled AS is_counted,
        CASE WHEN is_void THEN 0 ELSE items_total - coalesce(discounts, 0) END AS amount
      FROM (
        SELECT *, CASE WHEN is_late OR placed_at > exposed + $15::interval THEN 'after' WHEN out_of_range THEN 'out of range'
          WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $16::interval THEN 'outside' WHEN placed_at >= exposed + $17::interval THEN 'outside'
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
                          OR items_total > 0 AND occurred_at + $13::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                          OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $14::interval) IS TRUE AS superseded,
                        sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                        sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                          min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                      FROM (
                        SELECT *, (late OR sequence_at > exposed + $9::interval AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $10::interval PRECEDING AND $11::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $11::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $12::interval
                            ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $10::interval PRECEDING AND $11::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $12::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $12::interval) END) IS TRUE AS is_late
                        FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
                            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed + $6::interval AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                              e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $3::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $4::jsonb) AS told0
                            FROM event e JOIN (
                              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                                greatest(a.exposed_at, a.assigned_at) AS exposed
                              FROM (SELECT *, unit_key AS id FROM (
                                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                  FROM assignment a
                                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                  WHERE a.run_id = $1) s) a
                              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                            WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed + $5::interval)) AND e.occurred_at >= a.exposed + $7::interval) e) dated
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

-- $2 = 59m59.999999s, $4 = rounds, $5 = -336h0m0s, $6 = -1m0s, $7 = rounds, $8 = -336h0m0s, $9 = -1m0s, $12 = 5m0s, $13 = 999.999ms, $14 = 5m0s, $15 = -1m0s, $18 = 5m0s, $19 = 999.999ms, $20 = 5m0s, $21 = -1m0s
SELECT period, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(amount), 0)::text AS sum, coalesce(sum(amount * amount), 0)::text AS squares, count(*) FILTER (WHERE is_capped) AS capped,
  coalesce(sum(volume), 0)::text AS exact_volume, coalesce(sum(unsigned), 0)::text AS exact_unsigned,
  coalesce(sum(before_exposure), 0)::bigint AS before_exposure, coalesce(sum(after_stop), 0)::bigint AS after_stop, coalesce(sum(without_value), 0)::bigint AS without_value,
  coalesce(sum(corrected), 0)::bigint AS corrected, coalesce(sum(cancelled), 0)::bigint AS cancelled, coalesce(sum(without_order), 0)::bigint AS without_order,
  coalesce(sum(out_of_range), 0)::bigint AS out_of_range
FROM (
  SELECT *, CASE WHEN is_capped THEN 1 ELSE value END AS amount
  FROM (SELECT *, false AS is_capped FROM (
      SELECT unit_key, treatment, max(step)::text AS currency, true AS acted, 1::bigint AS counted, 0::numeric AS value,
        0 AS before_exposure, 0 AS after_stop, 0 AS without_value,
        0 AS corrected, 0 AS cancelled, 0 AS without_order,
        0 AS out_of_range, 0 AS period, 1 AS volume, bool_or(unsigned)::int AS unsigned
      FROM (WITH step1 AS (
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
                WHERE e.type = $4::text AND e.occurred_at >= a.exposed + $5::interval) seen WHERE NOT late AND occurred_at >= exposed + $6::interval) own) e
          GROUP BY unit_key, treatment HAVING greatest(min(exposed), min(occurred_at)) < $3::timestamptz), step2 AS (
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
              WHERE e.type = $7::text AND e.occurred_at >= a.exposed + $8::interval) seen WHERE NOT late AND occurred_at >= exposed + $9::interval) e ON e.unit_key = s.unit_key AND e.treatment = s.treatment
          WHERE (e.occurred_at >= s.reached OR e.occurred_at = date_bin('1 second', s.reached, 'epoch')) AND e.occurred_at <= s.began + $2::interval AND array_position(s.used, e.id) IS NULL
          GROUP BY s.unit_key, s.treatment, s.exposed, s.reached, s.began, s.used), step3 AS (
          SELECT s.unit_key, s.treatment, s.exposed, greatest(s.reached, min(e.occurred_at)) AS reached, s.began, bool_and(e.unsigned) AS unsigned,
            array_cat(s.used, NULL::uuid[]) AS used
          FROM step2 s JOIN (
            SELECT unit_key, treatment, exposed, placed_at AS occurred_at, id, unsigned
            FROM (
              SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
                WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $15::interval THEN 'before'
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
                      SELECT *, CASE WHEN first_at <= earliest + $12::interval THEN first_at
                        ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                        items_total >= 0 AND 1 = row_number() OVER (
                          PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                        ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                          occurred_at >= latest - $12::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                                OR items_total > 0 AND occurred_at + $13::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                                OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $14::interval) IS TRUE AS superseded,
                              sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                              sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                                min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                            FROM (SELECT *, late AS is_late FROM (SELECT *, false AS out_of_range FROM (
                                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                    e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $10::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $11::jsonb) AS told0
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
          WHERE (e.occurred_at >= s.reached OR e.occurred_at = date_bin('1 second', s.reached, 'epoch')) AND e.occurred_at <= s.began + $2::interval
          GROUP BY s.unit_key, s.treatment, s.exposed, s.reached, s.began, s.used) SELECT unit_key, treatment, 1 AS step, greatest(exposed, began) + $2::interval AS entered, unsigned FROM step1 UNION ALL SELECT unit_key, treatment, 2 AS step, greatest(exposed, began) + $2::interval AS entered, unsigned FROM step2 UNION ALL SELECT unit_key, treatment, 3 AS step, greatest(exposed, began) + $2::interval AS entered, unsigned FROM step3) taken
      GROUP BY unit_key, treatment
      UNION ALL
      SELECT unit_key, treatment, NULL::text, false, 0, 0, before_exposure, after_stop, without_value,
        corrected, cancelled, without_order,
        out_of_range, 0, 0, 0
      FROM (
        SELECT unit_key, treatment,
          (CASE WHEN fate = 'before' THEN events END) AS before_exposure,
          NULL::integer AS after_stop,
          NULL::integer AS without_value,
          (CASE WHEN fate = 'corrected' THEN events END) AS corrected,
          (CASE WHEN fate = 'counts' AND cancelled THEN events END) AS cancelled,
          (CASE WHEN fate = 'stray' THEN events END) AS without_order,
          NULL::integer AS out_of_range,
          (CASE WHEN fate = 'counts' THEN events END) AS volume,
          (CASE WHEN fate = 'counts' AND unsigned THEN events END) AS unsigned
        FROM (
          SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
            0 AS period, unsigned, 1 AS events, (0::numeric IS NOT NULL)::integer AS valued,
            CASE WHEN is_void THEN 0 ELSE 0::numeric END AS value, abs(CASE WHEN is_void THEN 0 ELSE 0::numeric END) AS magnitude, scale
          FROM (
            SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
              WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $21::interval THEN 'before'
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
                    SELECT *, CASE WHEN first_at <= earliest + $18::interval THEN first_at
                      ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                      items_total >= 0 AND 1 = row_number() OVER (
                        PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                      ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                        occurred_at >= latest - $18::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                              OR items_total > 0 AND occurred_at + $19::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                              OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $20::interval) IS TRUE AS superseded,
                            sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                            sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                              min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                          FROM (SELECT *, late AS is_late FROM (SELECT *, false AS out_of_range FROM (
                                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                  e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $16::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $17::jsonb) AS told0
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
              WHERE true AND decided0) purchase) a WHERE true) act
        WHERE fate <> 'counts' OR cancelled
      ) tallied) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $4 = -1m0s
SELECT count(*) AS events, count(*) FILTER (WHERE e.properties ?| $2::text[]) AS described,
  count(*) FILTER (WHERE (e.properties IS NOT NULL AND e.properties @> $3::jsonb)) AS matching FROM (
  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
  FROM event e JOIN (
    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
      greatest(a.exposed_at, a.assigned_at) AS exposed
    FROM (SELECT *, unit_key AS id FROM (
        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
        FROM assignment a
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1) s) a
    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
  WHERE e.type = 'purchase') e WHERE NOT late AND occurred_at >= exposed + $4::interval;

-- $4 = rounds, $5 = -336h0m0s, $6 = -1m0s
SELECT count(*) AS events, count(*) FILTER (WHERE e.properties ?| $2::text[]) AS described,
  count(*) FILTER (WHERE (e.properties IS NOT NULL AND e.properties @> $3::jsonb)) AS matching FROM (
  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
  FROM event e JOIN (
    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
      greatest(a.exposed_at, a.assigned_at) AS exposed
    FROM (SELECT *, unit_key AS id FROM (
        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
        FROM assignment a
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1) s) a
    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
  WHERE e.type = $4::text AND e.occurred_at >= a.exposed + $5::interval) e WHERE NOT late AND occurred_at >= exposed + $6::interval;

-- $4 = 5m0s, $5 = 999.999ms, $6 = 5m0s, $7 = -1m0s
SELECT count(*) AS orders FROM (
  SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
    WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $7::interval THEN 'before'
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
                FROM (SELECT *, late AS is_late FROM (SELECT *, false AS out_of_range FROM (
                      SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                        e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $2::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $3::jsonb) AS told0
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
    WHERE true AND decided0) purchase) judged WHERE fate = 'counts' AND NOT is_void;

-- $4 = 5m0s, $5 = 999.999ms, $6 = 5m0s, $7 = 1ms, $8 = 999.999ms, $9 = 5m0s, $10 = -336h0m0s, $11 = -1m0s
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
            WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $10::interval THEN 'before' WHEN placed_at >= exposed + $11::interval THEN 'outside'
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
                            OR items_total > 0 AND occurred_at + $8::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                            OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $9::interval) IS TRUE AS superseded,
                          sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                          sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                            min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                        FROM (
                          SELECT *, (late OR sequence_at > exposed AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $5::interval PRECEDING AND $6::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $6::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $7::interval
                              ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $5::interval PRECEDING AND $6::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $7::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $7::interval) END) IS TRUE AS is_late
                          FROM (SELECT *, false AS out_of_range FROM (
                              SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $2::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $3::jsonb) AS told0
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
                WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) told) told
            WHERE true AND decided0) purchase) a WHERE true) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = device, $3 = device, $4 = -1m0s
SELECT count(*) AS orders FROM (
  SELECT order_id FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.order_id, e.items_total, e.valid_from, e.sender, (CASE WHEN e.properties ->> $2::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $3::text) WHEN 'number' THEN trim_scale((e.properties -> $3::text)::numeric)::text
          ELSE e.properties ->> $3::text END) COLLATE "C" END) AS text
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
    WHERE e.type = 'purchase') total
  WHERE NOT late AND items_total > 0 AND order_id IS NOT NULL AND occurred_at >= exposed + $4::interval
  GROUP BY unit_key, order_id, coalesce(sender, 1) HAVING min(text) <> max(text) AND count(valid_from) = 0
) corrected;

-- $4 = device, $5 = device, $6 = -1m0s
SELECT count(*) AS texts, count(text) AS known, count(DISTINCT currency) AS currencies, min(CASE WHEN text <> '' AND NOT (nullif(text, '') = ANY ($2::text[])) AND translate(trim(text), 'ABCDEFGHIJKLMNOPQRSTUVWXYZ', 'abcdefghijklmnopqrstuvwxyz') = ANY ($3::text[]) THEN text END) AS example
FROM (SELECT DISTINCT (CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
        ELSE e.properties ->> $5::text END) COLLATE "C" END) COLLATE "C" AS text, currency FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
    WHERE e.type = 'purchase') e WHERE NOT late AND occurred_at >= exposed + $6::interval) listed;

-- $3 = device, $4 = device, $5 = -1m0s
SELECT treatment::smallint AS cell, count(*) AS units, round(sum(missing))::bigint AS missing, round(sum(failing))::bigint AS failing
FROM (
  SELECT treatment, avg(CASE WHEN text IS NULL THEN 1 ELSE 0 END) AS missing,
    avg(CASE WHEN text IS NOT NULL AND NOT (nullif(text, '') = ANY ($2::text[])) THEN 1 ELSE 0 END) AS failing
  FROM (SELECT unit_key, treatment, (CASE WHEN e.properties ->> $3::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $4::text) WHEN 'number' THEN trim_scale((e.properties -> $4::text)::numeric)::text
          ELSE e.properties ->> $4::text END) COLLATE "C" END) AS text FROM (
      SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
      FROM event e JOIN (
        SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
          greatest(a.exposed_at, a.assigned_at) AS exposed
        FROM (SELECT *, unit_key AS id FROM (
            SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
            FROM assignment a
            LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1) s) a
        WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
      WHERE e.type = 'purchase') e WHERE NOT late AND occurred_at >= exposed + $5::interval AND (e.items_total <= 0) IS NOT TRUE) listed
  GROUP BY unit_key, treatment
) unit
GROUP BY 1;

-- $2 = 1h0m0s, $3 = rounds, $4 = -336h0m0s, $5 = -1m0s, $6 = rounds, $7 = -336h0m0s, $8 = -1m0s, $11 = 5m0s, $12 = 999.999ms, $13 = 5m0s, $14 = -1m0s, $15 = rounds, $16 = -336h0m0s, $17 = -1m0s
SELECT unit.cell, count(*) AS units, count(retry.unit_key) AS matching
FROM (SELECT a.unit_key, (a.treatment)::smallint AS cell FROM (
    SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
    FROM assignment a
    LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
    WHERE a.run_id = $1) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) unit
LEFT JOIN (
  SELECT done.unit_key FROM (WITH step1 AS (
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
            WHERE e.type = $3::text AND e.occurred_at >= a.exposed + $4::interval) seen WHERE NOT late AND occurred_at >= exposed + $5::interval) own) e
      GROUP BY unit_key, treatment), step2 AS (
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
          WHERE e.type = $6::text AND e.occurred_at >= a.exposed + $7::interval) seen WHERE NOT late AND occurred_at >= exposed + $8::interval) e ON e.unit_key = s.unit_key AND e.treatment = s.treatment
      WHERE (e.occurred_at >= s.reached OR e.occurred_at = date_bin('1 second', s.reached, 'epoch')) AND array_position(s.used, e.id) IS NULL
      GROUP BY s.unit_key, s.treatment, s.exposed, s.reached, s.began, s.used), step3 AS (
      SELECT s.unit_key, s.treatment, s.exposed, greatest(s.reached, min(e.occurred_at)) AS reached, s.began, bool_and(e.unsigned) AS unsigned,
        array_cat(s.used, NULL::uuid[]) AS used
      FROM step2 s JOIN (
        SELECT unit_key, treatment, exposed, placed_at AS occurred_at, id, unsigned
        FROM (
          SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
            WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $14::interval THEN 'before'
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
                  SELECT *, CASE WHEN first_at <= earliest + $11::interval THEN first_at
                    ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                    items_total >= 0 AND 1 = row_number() OVER (
                      PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                    ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                      occurred_at >= latest - $11::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                        FROM (SELECT *, late AS is_late FROM (SELECT *, false AS out_of_range FROM (
                              SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $9::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $10::jsonb) AS told0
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
      WHERE (e.occurred_at >= s.reached OR e.occurred_at = date_bin('1 second', s.reached, 'epoch'))
      GROUP BY s.unit_key, s.treatment, s.exposed, s.reached, s.began, s.used) SELECT unit_key, treatment, 1 AS step, greatest(exposed, reached) AS entered, unsigned FROM step1 UNION ALL SELECT unit_key, treatment, 2 AS step, greatest(exposed, reached) AS entered, unsigned FROM step2 UNION ALL SELECT unit_key, treatment, 3 AS step, greatest(exposed, reached) AS entered, unsigned FROM step3) done
  JOIN (SELECT * FROM (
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
      WHERE e.type = $15::text AND e.occurred_at >= a.exposed + $16::interval) seen WHERE NOT late AND occurred_at >= exposed + $17::interval) attempt ON attempt.unit_key = done.unit_key AND attempt.occurred_at <= done.entered
  WHERE done.step = 3
  GROUP BY done.unit_key, done.entered
    HAVING min(attempt.occurred_at) + $2::interval <= done.entered AND max(attempt.occurred_at) + $2::interval > done.entered
) retry ON retry.unit_key = unit.unit_key
GROUP BY unit.cell;

-- $2 = rounds, $3 = 1m0s
SELECT count(*) FILTER (WHERE e.latest < exposed_at - $3::interval) > greatest(20, count(*) / 4) AS found FROM (SELECT unit_key FROM (SELECT unit_key, run_id FROM exposure ORDER BY unit_key, run_id LIMIT 100000) low WHERE run_id = $1 LIMIT 1000) unit_sample
CROSS JOIN LATERAL (SELECT exposed_at FROM exposure WHERE unit_key = unit_sample.unit_key AND run_id = $1 OFFSET 0) x
CROSS JOIN LATERAL (
  SELECT max(occurred_at) AS latest FROM event
  WHERE unit_key = unit_sample.unit_key AND occurred_at BETWEEN exposed_at - interval '1 hour' AND exposed_at AND type = $2
) e;

-- $2 = rounds, $3 = -336h0m0s, $4 = -1m0s, $5 = rounds, $6 = -336h0m0s, $7 = -1m0s, $10 = 5m0s, $11 = 999.999ms, $12 = 5m0s, $13 = -1m0s, $16 = 5m0s, $17 = 999.999ms, $18 = 5m0s, $19 = -1m0s, $20 = -24h0m0s, $21 = -10.000001s
SELECT count(DISTINCT early.unit_key) AS lost, count(DISTINCT CASE WHEN unit.step > 2 THEN unit.unit_key END) AS reached
FROM (SELECT unit_key, max(step) AS step, max(entered) AS entered FROM (WITH step1 AS (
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
            WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval) seen WHERE NOT late AND occurred_at >= exposed + $4::interval) own) e
      GROUP BY unit_key, treatment), step2 AS (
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
          WHERE e.type = $5::text AND e.occurred_at >= a.exposed + $6::interval) seen WHERE NOT late AND occurred_at >= exposed + $7::interval) e ON e.unit_key = s.unit_key AND e.treatment = s.treatment
      WHERE (e.occurred_at >= s.reached OR e.occurred_at = date_bin('1 second', s.reached, 'epoch')) AND array_position(s.used, e.id) IS NULL
      GROUP BY s.unit_key, s.treatment, s.exposed, s.reached, s.began, s.used), step3 AS (
      SELECT s.unit_key, s.treatment, s.exposed, greatest(s.reached, min(e.occurred_at)) AS reached, s.began, bool_and(e.unsigned) AS unsigned,
        array_cat(s.used, NULL::uuid[]) AS used
      FROM step2 s JOIN (
        SELECT unit_key, treatment, exposed, placed_at AS occurred_at, id, unsigned
        FROM (
          SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
            WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $13::interval THEN 'before'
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
                            OR items_total > 0 AND occurred_at + $11::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                            OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $12::interval) IS TRUE AS superseded,
                          sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                          sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                            min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                        FROM (SELECT *, late AS is_late FROM (SELECT *, false AS out_of_range FROM (
                              SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $8::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $9::jsonb) AS told0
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
      WHERE (e.occurred_at >= s.reached OR e.occurred_at = date_bin('1 second', s.reached, 'epoch'))
      GROUP BY s.unit_key, s.treatment, s.exposed, s.reached, s.began, s.used) SELECT unit_key, treatment, 1 AS step, greatest(exposed, reached) AS entered, unsigned FROM step1 UNION ALL SELECT unit_key, treatment, 2 AS step, greatest(exposed, reached) AS entered, unsigned FROM step2 UNION ALL SELECT unit_key, treatment, 3 AS step, greatest(exposed, reached) AS entered, unsigned FROM step3) taken GROUP BY unit_key) unit
LEFT JOIN (
  SELECT unit_key, treatment, exposed, placed_at AS occurred_at, id, unsigned
  FROM (
    SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
      WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $19::interval THEN 'before'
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
            SELECT *, CASE WHEN first_at <= earliest + $16::interval THEN first_at
              ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
              items_total >= 0 AND 1 = row_number() OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
              ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                occurred_at >= latest - $16::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                      OR items_total > 0 AND occurred_at + $17::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                      OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $18::interval) IS TRUE AS superseded,
                    sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                    sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                      min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                  FROM (SELECT *, late AS is_late FROM (SELECT *, false AS out_of_range FROM (
                        SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                          e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $14::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $15::jsonb) AS told0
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
  WHERE fate = 'counts' AND stands AND NOT cancelled) early
ON early.unit_key = unit.unit_key AND unit.step = 2 AND early.occurred_at > unit.entered + CASE WHEN date_bin('15 minutes', early.occurred_at, 'epoch') = early.occurred_at
  THEN $20::interval ELSE $21::interval END;
