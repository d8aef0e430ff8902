-- $3 = device, $4 = device, $5 = device, $6 = items_total, $7 = items_total, $8 = items_total, $9 = -24h0m0s, $10 = -24h0m0s, $11 = -2160h0m0s, $12 = 5m0s, $13 = -24h0m0s, $14 = 999.999ms, $15 = 5m0s, $16 = 1ms, $17 = 999.999ms, $18 = 5m0s, $22 = -24h0m0s, $23 = -2160h0m0s, $24 = -24h0m0s, $25 = -336h0m0s
SELECT treatment AS cell, width_bucket(greatest(exposed, exposed), $2::timestamptz[]) AS period, concat_ws(',', sum(z0), sum(z1), sum(z2), sum(z3), sum(z4), sum(z5), sum(z0 * z0), sum(z0 * z1), sum(z0 * z2), sum(z0 * z3), sum(z0 * z4), sum(z0 * z5), sum(z1 * z1), sum(z1 * z2), sum(z1 * z3), sum(z1 * z4), sum(z1 * z5), sum(z2 * z2), sum(z2 * z3), sum(z2 * z4), sum(z2 * z5), sum(z3 * z3), sum(z3 * z4), sum(z3 * z5), sum(z4 * z4), sum(z4 * z5), sum(z5 * z5)) AS moments
FROM (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
    SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
      count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $25::interval) AS recent
    FROM (
      SELECT unit_key, treatment, exposed, placed_at AS occurred_at, stands AND NOT cancelled AS is_counted,
        CASE WHEN is_void THEN 0 ELSE items_total - coalesce(discounts, 0) END AS amount
      FROM (
        SELECT *, CASE WHEN is_late OR placed_at > exposed + $22::interval THEN 'after' WHEN out_of_range THEN 'out of range'
          WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $23::interval THEN 'outside' WHEN placed_at >= exposed + $24::interval THEN 'outside'
          WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
          stands AND is_void AS cancelled
        FROM (SELECT *
          FROM (SELECT *, first_value(CASE WHEN (superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE THEN NULL ELSE told0 END) OVER (
                PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
              ORDER BY (sent_first OR NOT distrusted) IS NOT TRUE, tells0 IS NOT TRUE, items_total < 0, superseded, NOT ((superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE),
                overruled, stands IS NOT TRUE, CASE WHEN items_total >= 0 THEN sequence_at END DESC, abs((extract(epoch FROM least(greatest(occurred_at, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(coalesce(placed_at, occurred_at), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint), sequence_at, id) AS decided0, coalesce(first_value(CASE WHEN (superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE THEN NULL ELSE told1 END) OVER (
                  PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                ORDER BY (sent_first OR NOT distrusted) IS NOT TRUE, tells1 IS NOT TRUE, items_total < 0, superseded, NOT ((superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE),
                  overruled, stands IS NOT TRUE, CASE WHEN items_total >= 0 THEN sequence_at END DESC, abs((extract(epoch FROM least(greatest(occurred_at, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(coalesce(placed_at, occurred_at), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint), sequence_at, id), max(CASE WHEN stands THEN field1 END) OVER (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) AS decided1 FROM (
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
                          OR items_total > 0 AND occurred_at + $17::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                          OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $18::interval) IS TRUE AS superseded,
                        sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                        sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                          min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                      FROM (
                        SELECT *, (late OR sequence_at > exposed + $13::interval AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $14::interval PRECEDING AND $15::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $15::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $16::interval
                            ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $14::interval PRECEDING AND $15::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $16::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $16::interval) END) IS TRUE AS is_late
                        FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
                            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed + $10::interval AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                              e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ->> $3::text IS NOT NULL AS tells0, (CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
                                  ELSE e.properties ->> $5::text END) COLLATE "C" END) AS told0, e.properties ->> $6::text IS NOT NULL AS tells1, (CASE WHEN e.properties ->> $7::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $8::text) WHEN 'number' THEN trim_scale((e.properties -> $8::text)::numeric)::text
                                  ELSE e.properties ->> $8::text END) COLLATE "C" END) AS told1, e.items_total::text AS field1
                            FROM event e JOIN (
                              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                                greatest(a.exposed_at, a.assigned_at) AS exposed
                              FROM (SELECT *, unit_key AS id FROM (
                                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                  FROM assignment a
                                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                  WHERE a.run_id = $1) s) a
                              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                            WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed + $9::interval)) AND e.occurred_at >= a.exposed + $11::interval) e) dated
                        WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) sent
                      WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                    ) marked) seen
                  WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
                ) timed) ranked
              WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) told) told
          WHERE true AND (false OR (NOT (nullif(decided0, '') = ANY ($19::text[]))) OR (CASE WHEN decided1 ~ $20::text THEN left(decided1, 60)::float8 END > $21::float8))) purchase) judged WHERE fate = 'counts') earlier
    GROUP BY unit_key, treatment, exposed) totals) history
WHERE true
GROUP BY 1, 2;

-- $3 = device, $4 = device, $5 = device, $6 = items_total, $7 = items_total, $8 = items_total, $9 = weight, $10 = weight, $11 = weight, $12 = 5m0s, $13 = 999.999ms, $14 = 5m0s, $20 = -1m0s, $21 = device, $22 = device, $23 = device, $24 = items_total, $25 = items_total, $26 = items_total, $27 = -24h0m0s, $28 = -24h0m0s, $29 = -2160h0m0s, $30 = 5m0s, $31 = -24h0m0s, $32 = 999.999ms, $33 = 5m0s, $34 = 1ms, $35 = 999.999ms, $36 = 5m0s, $40 = -24h0m0s, $41 = -2160h0m0s, $42 = -24h0m0s, $43 = -336h0m0s
SELECT period, sign, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(amount), 0)::text AS sum, coalesce(sum(amount * amount), 0)::text AS squares, count(*) FILTER (WHERE is_capped) AS capped,
  coalesce(sum(volume), 0)::text AS exact_volume, coalesce(sum(unsigned), 0)::text AS exact_unsigned,
  coalesce(sum(before_exposure), 0)::bigint AS before_exposure, coalesce(sum(after_stop), 0)::bigint AS after_stop, coalesce(sum(without_value), 0)::bigint AS without_value,
  coalesce(sum(corrected), 0)::bigint AS corrected, coalesce(sum(cancelled), 0)::bigint AS cancelled, coalesce(sum(without_order), 0)::bigint AS without_order,
  coalesce(sum(out_of_range), 0)::bigint AS out_of_range,
  concat_ws(',', coalesce(sum(amount * z0), 0)::text, coalesce(sum(amount * z1), 0)::text, coalesce(sum(amount * z2), 0)::text, coalesce(sum(amount * z3), 0)::text, coalesce(sum(amount * z4), 0)::text, coalesce(sum(amount * z5), 0)::text) AS with_value
FROM (
  SELECT *, CASE WHEN is_capped THEN 1 ELSE value END AS amount
  FROM (SELECT *, false AS is_capped FROM (
      SELECT unit.*, z0, z1, z2, z3, z4, z5
      FROM (
        SELECT *, CASE sign WHEN 1 THEN begins ELSE ends END AS period
        FROM (
          SELECT unit_key, treatment, currency, bool_or(acted) OVER past AS acted, sum(counted) OVER past AS counted, sum(value) OVER past AS value,
            0 AS before_exposure, 0 AS after_stop, 0 AS without_value,
            0 AS corrected, 0 AS cancelled, 0 AS without_order,
            0 AS out_of_range, sum(volume) OVER past AS volume, 0 AS unsigned, period AS begins, lead(period) OVER past AS ends
          FROM (
            SELECT unit_key, treatment, currency, period, bool_or(acted) AS acted,
              sum(events) FILTER (WHERE fate = 'counts') AS counted, coalesce(sum(value) FILTER (WHERE fate = 'counts'), 0) AS value, coalesce(sum(magnitude) FILTER (WHERE fate = 'counts'), 0) AS volume
            FROM (
              SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
                width_bucket(greatest(exposed, placed_at), $2::timestamptz[]) AS period, unsigned, 1 AS events, (digits IS NOT NULL)::integer AS valued,
                CASE WHEN is_void THEN 0 ELSE digits END AS value, abs(CASE WHEN is_void THEN 0 ELSE digits END) AS magnitude, scale
              FROM (
                SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
                  WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $20::interval THEN 'before'
                  WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
                  stands AND is_void AS cancelled
                FROM (
                  SELECT *, number::float8 AS value, number::numeric AS digits, 0 AS scale
                  FROM (SELECT *, CASE WHEN property ~ $19::text THEN substring(property, $18::text) END AS number FROM (SELECT *, decided2 AS property
                      FROM (SELECT *, first_value(CASE WHEN (superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE THEN NULL ELSE told0 END) OVER (
                            PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                          ORDER BY (sent_first OR NOT distrusted) IS NOT TRUE, tells0 IS NOT TRUE, items_total < 0, superseded, NOT ((superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE),
                            overruled, stands IS NOT TRUE, CASE WHEN items_total >= 0 THEN sequence_at END DESC, abs((extract(epoch FROM least(greatest(occurred_at, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(coalesce(placed_at, occurred_at), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint), sequence_at, id) AS decided0, coalesce(first_value(CASE WHEN (superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE THEN NULL ELSE told1 END) OVER (
                              PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                            ORDER BY (sent_first OR NOT distrusted) IS NOT TRUE, tells1 IS NOT TRUE, items_total < 0, superseded, NOT ((superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE),
                              overruled, stands IS NOT TRUE, CASE WHEN items_total >= 0 THEN sequence_at END DESC, abs((extract(epoch FROM least(greatest(occurred_at, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(coalesce(placed_at, occurred_at), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint), sequence_at, id), max(CASE WHEN stands THEN field1 END) OVER (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) AS decided1, first_value(CASE WHEN (superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE THEN NULL ELSE told2 END) OVER (
                            PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                          ORDER BY (sent_first OR NOT distrusted) IS NOT TRUE, tells2 IS NOT TRUE, items_total < 0, superseded, NOT ((superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE),
                            overruled, stands IS NOT TRUE, CASE WHEN items_total >= 0 THEN sequence_at END DESC, abs((extract(epoch FROM least(greatest(occurred_at, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(coalesce(placed_at, occurred_at), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint), sequence_at, id) AS decided2 FROM (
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
                                          e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.properties ->> $3::text IS NOT NULL AS tells0, (CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
                                              ELSE e.properties ->> $5::text END) COLLATE "C" END) AS told0, e.properties ->> $6::text IS NOT NULL AS tells1, (CASE WHEN e.properties ->> $7::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $8::text) WHEN 'number' THEN trim_scale((e.properties -> $8::text)::numeric)::text
                                              ELSE e.properties ->> $8::text END) COLLATE "C" END) AS told1, e.items_total::text AS field1, e.properties ->> $9::text IS NOT NULL AS tells2, (CASE WHEN e.properties ->> $10::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $11::text) WHEN 'number' THEN trim_scale((e.properties -> $11::text)::numeric)::text
                                              ELSE e.properties ->> $11::text END) COLLATE "C" END) AS told2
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
                      WHERE true AND (false OR (NOT (nullif(decided0, '') = ANY ($15::text[]))) OR (CASE WHEN decided1 ~ $16::text THEN left(decided1, 60)::float8 END > $17::float8)) AND items_total >= 0) described) numbered) purchase) a WHERE true) act
            WHERE fate IN ('counts', 'other', 'pair')
            GROUP BY unit_key, treatment, currency, period
          ) did
          WINDOW past AS (PARTITION BY unit_key, treatment, currency ORDER BY period)) did, (VALUES (1), (-1)) change (sign)
        WHERE (sign = 1 OR ends IS NOT NULL) AND begins IS DISTINCT FROM ends) unit FULL JOIN (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
          SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
            count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $43::interval) AS recent
          FROM (
            SELECT unit_key, treatment, exposed, placed_at AS occurred_at, stands AND NOT cancelled AS is_counted,
              CASE WHEN is_void THEN 0 ELSE items_total - coalesce(discounts, 0) END AS amount
            FROM (
              SELECT *, CASE WHEN is_late OR placed_at > exposed + $40::interval THEN 'after' WHEN out_of_range THEN 'out of range'
                WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $41::interval THEN 'outside' WHEN placed_at >= exposed + $42::interval THEN 'outside'
                WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
                stands AND is_void AS cancelled
              FROM (SELECT *
                FROM (SELECT *, first_value(CASE WHEN (superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE THEN NULL ELSE told0 END) OVER (
                      PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                    ORDER BY (sent_first OR NOT distrusted) IS NOT TRUE, tells0 IS NOT TRUE, items_total < 0, superseded, NOT ((superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE),
                      overruled, stands IS NOT TRUE, CASE WHEN items_total >= 0 THEN sequence_at END DESC, abs((extract(epoch FROM least(greatest(occurred_at, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(coalesce(placed_at, occurred_at), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint), sequence_at, id) AS decided0, coalesce(first_value(CASE WHEN (superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE THEN NULL ELSE told1 END) OVER (
                        PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                      ORDER BY (sent_first OR NOT distrusted) IS NOT TRUE, tells1 IS NOT TRUE, items_total < 0, superseded, NOT ((superseded AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1) AND (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) IS TRUE),
                        overruled, stands IS NOT TRUE, CASE WHEN items_total >= 0 THEN sequence_at END DESC, abs((extract(epoch FROM least(greatest(occurred_at, '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz) - least(greatest(coalesce(placed_at, occurred_at), '1000-01-01T00:00:00Z'::timestamptz), '9999-01-01T00:00:00Z'::timestamptz)) * 1000000)::bigint), sequence_at, id), max(CASE WHEN stands THEN field1 END) OVER (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) AS decided1 FROM (
                    SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
                      bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
                            OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
                    FROM (
                      SELECT *, CASE WHEN first_at <= earliest + $30::interval THEN first_at
                        ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                        items_total >= 0 AND 1 = row_number() OVER (
                          PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                        ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                          occurred_at >= latest - $30::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                                OR items_total > 0 AND occurred_at + $35::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                                OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $36::interval) IS TRUE AS superseded,
                              sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                              sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                                min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                            FROM (
                              SELECT *, (late OR sequence_at > exposed + $31::interval AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $32::interval PRECEDING AND $33::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $33::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $34::interval
                                  ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $32::interval PRECEDING AND $33::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $34::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $34::interval) END) IS TRUE AS is_late
                              FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
                                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed + $28::interval AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                    e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ->> $21::text IS NOT NULL AS tells0, (CASE WHEN e.properties ->> $22::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $23::text) WHEN 'number' THEN trim_scale((e.properties -> $23::text)::numeric)::text
                                        ELSE e.properties ->> $23::text END) COLLATE "C" END) AS told0, e.properties ->> $24::text IS NOT NULL AS tells1, (CASE WHEN e.properties ->> $25::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $26::text) WHEN 'number' THEN trim_scale((e.properties -> $26::text)::numeric)::text
                                        ELSE e.properties ->> $26::text END) COLLATE "C" END) AS told1, e.items_total::text AS field1
                                  FROM event e JOIN (
                                    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                                      greatest(a.exposed_at, a.assigned_at) AS exposed
                                    FROM (SELECT *, unit_key AS id FROM (
                                        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                        FROM assignment a
                                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                        WHERE a.run_id = $1) s) a
                                    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                                  WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed + $27::interval)) AND e.occurred_at >= a.exposed + $29::interval) e) dated
                              WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) sent
                            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                          ) marked) seen
                        WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
                      ) timed) ranked
                    WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) told) told
                WHERE true AND (false OR (NOT (nullif(decided0, '') = ANY ($37::text[]))) OR (CASE WHEN decided1 ~ $38::text THEN left(decided1, 60)::float8 END > $39::float8))) purchase) judged WHERE fate = 'counts') earlier
          GROUP BY unit_key, treatment, exposed) totals) history ON history.unit_key = unit.unit_key
      WHERE coalesce(unit.treatment, -1) >= 0) unit) unit
) unit
GROUP BY period, sign, treatment, currency, is_capped;
