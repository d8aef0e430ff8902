-- $2 = device, $3 = device, $4 = device, $5 = items_total, $6 = items_total, $7 = items_total, $8 = -24h0m0s, $9 = -24h0m0s, $10 = -2160h0m0s, $11 = 5m0s, $12 = -24h0m0s, $13 = 999.999ms, $14 = 5m0s, $15 = 1ms, $16 = 999.999ms, $17 = 5m0s, $21 = -24h0m0s, $22 = -2160h0m0s, $23 = -24h0m0s, $24 = -336h0m0s
SELECT treatment AS cell, 0 AS period, concat_ws(',', sum(z0), sum(z1), sum(z2), sum(z3), sum(z4), sum(z5), sum(z0 * z0), sum(z0 * z1), sum(z0 * z2), sum(z0 * z3), sum(z0 * z4), sum(z0 * z5), sum(z1 * z1), sum(z1 * z2), sum(z1 * z3), sum(z1 * z4), sum(z1 * z5), sum(z2 * z2), sum(z2 * z3), sum(z2 * z4), sum(z2 * z5), sum(z3 * z3), sum(z3 * z4), sum(z3 * z5), sum(z4 * z4), sum(z4 * z5), sum(z5 * z5)) AS moments
FROM (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
    SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
      count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $24::interval) AS recent
    FROM (
      SELECT unit_key, treatment, exposed, placed_at AS occurred_at, stands AND NOT cancelled AS is_counted,
        CASE WHEN is_void THEN 0 ELSE items_total - coalesce(discounts, 0) END AS amount
      FROM (
        SELECT *, CASE WHEN is_late OR placed_at > exposed + $21::interval THEN 'after' WHEN out_of_range THEN 'out of range'
          WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $22::interval THEN 'outside' WHEN placed_at >= exposed + $23::interval THEN 'outside'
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
                          OR items_total > 0 AND occurred_at + $16::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                          OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $17::interval) IS TRUE AS superseded,
                        sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                        sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                          min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                      FROM (
                        SELECT *, (late OR sequence_at > exposed + $12::interval AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $13::interval PRECEDING AND $14::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $14::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $15::interval
                            ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $13::interval PRECEDING AND $14::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $15::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $15::interval) END) IS TRUE AS is_late
                        FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
                            SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed + $9::interval AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                              e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ->> $2::text IS NOT NULL AS tells0, (CASE WHEN e.properties ->> $3::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $4::text) WHEN 'number' THEN trim_scale((e.properties -> $4::text)::numeric)::text
                                  ELSE e.properties ->> $4::text END) COLLATE "C" END) AS told0, e.properties ->> $5::text IS NOT NULL AS tells1, (CASE WHEN e.properties ->> $6::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $7::text) WHEN 'number' THEN trim_scale((e.properties -> $7::text)::numeric)::text
                                  ELSE e.properties ->> $7::text END) COLLATE "C" END) AS told1, e.items_total::text AS field1
                            FROM event e JOIN (
                              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                                greatest(a.exposed_at, a.assigned_at) AS exposed
                              FROM (SELECT *, unit_key AS id FROM (
                                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                  FROM assignment a
                                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                  WHERE a.run_id = $1) s) a
                              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                            WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed + $8::interval)) AND e.occurred_at >= a.exposed + $10::interval) e) dated
                        WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) sent
                      WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                    ) marked) seen
                  WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
                ) timed) ranked
              WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) told) told
          WHERE true AND (false OR (NOT (nullif(decided0, '') = ANY ($18::text[]))) OR (CASE WHEN decided1 ~ $19::text THEN left(decided1, 60)::float8 END > $20::float8))) purchase) judged WHERE fate = 'counts') earlier
    GROUP BY unit_key, treatment, exposed) totals) history
WHERE true
GROUP BY 1, 2;

-- $2 = device, $3 = device, $4 = device, $5 = items_total, $6 = items_total, $7 = items_total, $8 = weight, $9 = weight, $10 = weight, $11 = 5m0s, $12 = 999.999ms, $13 = 5m0s, $19 = -1m0s, $20 = device, $21 = device, $22 = device, $23 = items_total, $24 = items_total, $25 = items_total, $26 = -24h0m0s, $27 = -24h0m0s, $28 = -2160h0m0s, $29 = 5m0s, $30 = -24h0m0s, $31 = 999.999ms, $32 = 5m0s, $33 = 1ms, $34 = 999.999ms, $35 = 5m0s, $39 = -24h0m0s, $40 = -2160h0m0s, $41 = -24h0m0s, $42 = -336h0m0s
SELECT period, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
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
        SELECT unit_key, treatment, period, currency, bool_or(acted) AS acted,
          sum(CASE WHEN fate = 'counts' THEN events END)::bigint AS counted,
          coalesce(sum(CASE WHEN fate = 'counts' THEN value END), 0)::numeric AS value,
          sum(CASE WHEN fate = 'before' THEN events END) AS before_exposure,
          NULL::integer AS after_stop,
          sum(CASE WHEN fate = 'counts' THEN nullif(events - valued, 0) END) AS without_value,
          sum(CASE WHEN fate = 'corrected' THEN events END) AS corrected,
          sum(CASE WHEN fate = 'counts' AND cancelled THEN events END) AS cancelled,
          sum(CASE WHEN fate = 'stray' THEN events END) AS without_order,
          sum(CASE WHEN fate = 'out of range' THEN events END) AS out_of_range,
          sum(CASE WHEN fate = 'counts' THEN magnitude END) AS volume,
          sum(CASE WHEN fate = 'counts' AND unsigned THEN magnitude END) AS unsigned
        FROM (
          SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
            0 AS period, unsigned, 1 AS events, (digits IS NOT NULL)::integer AS valued,
            CASE WHEN is_void THEN 0 ELSE digits END AS value, abs(CASE WHEN is_void THEN 0 ELSE digits END) AS magnitude, scale
          FROM (
            SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
              WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $19::interval THEN 'before'
              WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
              stands AND is_void AS cancelled
            FROM (
              SELECT *, number::float8 AS value, number::numeric AS digits, 0 AS scale
              FROM (SELECT *, CASE WHEN property ~ $18::text THEN substring(property, $17::text) END AS number FROM (SELECT *, decided2 AS property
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
                                      e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.properties ->> $2::text IS NOT NULL AS tells0, (CASE WHEN e.properties ->> $3::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $4::text) WHEN 'number' THEN trim_scale((e.properties -> $4::text)::numeric)::text
                                          ELSE e.properties ->> $4::text END) COLLATE "C" END) AS told0, e.properties ->> $5::text IS NOT NULL AS tells1, (CASE WHEN e.properties ->> $6::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $7::text) WHEN 'number' THEN trim_scale((e.properties -> $7::text)::numeric)::text
                                          ELSE e.properties ->> $7::text END) COLLATE "C" END) AS told1, e.items_total::text AS field1, e.properties ->> $8::text IS NOT NULL AS tells2, (CASE WHEN e.properties ->> $9::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $10::text) WHEN 'number' THEN trim_scale((e.properties -> $10::text)::numeric)::text
                                          ELSE e.properties ->> $10::text END) COLLATE "C" END) AS told2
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
                  WHERE true AND (false OR (NOT (nullif(decided0, '') = ANY ($14::text[]))) OR (CASE WHEN decided1 ~ $15::text THEN left(decided1, 60)::float8 END > $16::float8)) AND items_total >= 0) described) numbered) purchase) a WHERE true) act
        WHERE period IS NOT NULL
        GROUP BY unit_key, treatment, period, currency) unit FULL JOIN (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
          SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
            count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $42::interval) AS recent
          FROM (
            SELECT unit_key, treatment, exposed, placed_at AS occurred_at, stands AND NOT cancelled AS is_counted,
              CASE WHEN is_void THEN 0 ELSE items_total - coalesce(discounts, 0) END AS amount
            FROM (
              SELECT *, CASE WHEN is_late OR placed_at > exposed + $39::interval THEN 'after' WHEN out_of_range THEN 'out of range'
                WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $40::interval THEN 'outside' WHEN placed_at >= exposed + $41::interval THEN 'outside'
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
                      SELECT *, CASE WHEN first_at <= earliest + $29::interval THEN first_at
                        ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                        items_total >= 0 AND 1 = row_number() OVER (
                          PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
                        ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
                          occurred_at >= latest - $29::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                                OR items_total > 0 AND occurred_at + $34::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                                OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $35::interval) IS TRUE AS superseded,
                              sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                              sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                                min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                            FROM (
                              SELECT *, (late OR sequence_at > exposed + $30::interval AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $31::interval PRECEDING AND $32::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $32::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $33::interval
                                  ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $31::interval PRECEDING AND $32::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $33::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $33::interval) END) IS TRUE AS is_late
                              FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
                                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed + $27::interval AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                    e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ->> $20::text IS NOT NULL AS tells0, (CASE WHEN e.properties ->> $21::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $22::text) WHEN 'number' THEN trim_scale((e.properties -> $22::text)::numeric)::text
                                        ELSE e.properties ->> $22::text END) COLLATE "C" END) AS told0, e.properties ->> $23::text IS NOT NULL AS tells1, (CASE WHEN e.properties ->> $24::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $25::text) WHEN 'number' THEN trim_scale((e.properties -> $25::text)::numeric)::text
                                        ELSE e.properties ->> $25::text END) COLLATE "C" END) AS told1, e.items_total::text AS field1
                                  FROM event e JOIN (
                                    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                                      greatest(a.exposed_at, a.assigned_at) AS exposed
                                    FROM (SELECT *, unit_key AS id FROM (
                                        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                        FROM assignment a
                                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                                        WHERE a.run_id = $1) s) a
                                    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                                  WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed + $26::interval)) AND e.occurred_at >= a.exposed + $28::interval) e) dated
                              WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) sent
                            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                          ) marked) seen
                        WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
                      ) timed) ranked
                    WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) told) told
                WHERE true AND (false OR (NOT (nullif(decided0, '') = ANY ($36::text[]))) OR (CASE WHEN decided1 ~ $37::text THEN left(decided1, 60)::float8 END > $38::float8))) purchase) judged WHERE fate = 'counts') earlier
          GROUP BY unit_key, treatment, exposed) totals) history ON history.unit_key = unit.unit_key
      WHERE coalesce(unit.treatment, -1) >= 0) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = device, $3 = device, $4 = device, $5 = items_total, $6 = items_total, $7 = items_total, $8 = weight, $9 = weight, $10 = weight, $11 = 5m0s, $12 = 999.999ms, $13 = 5m0s, $14 = 1ms, $15 = 999.999ms, $16 = 5m0s, $22 = -336h0m0s, $23 = -1m0s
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
        coalesce(sum(CASE WHEN fate = 'counts' THEN value END), 0)::numeric AS value,
        sum(CASE WHEN fate = 'before' THEN events END) AS before_exposure,
        NULL::integer AS after_stop,
        sum(CASE WHEN fate = 'counts' THEN nullif(events - valued, 0) END) AS without_value,
        sum(CASE WHEN fate = 'corrected' THEN events END) AS corrected,
        sum(CASE WHEN fate = 'counts' AND cancelled THEN events END) AS cancelled,
        sum(CASE WHEN fate = 'stray' THEN events END) AS without_order,
        sum(CASE WHEN fate = 'out of range' THEN events END) AS out_of_range,
        sum(CASE WHEN fate = 'counts' THEN magnitude END) AS volume,
        sum(CASE WHEN fate = 'counts' AND unsigned THEN magnitude END) AS unsigned
      FROM (
        SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
          0 AS period, unsigned, 1 AS events, (digits IS NOT NULL)::integer AS valued,
          CASE WHEN is_void THEN 0 ELSE digits END AS value, abs(CASE WHEN is_void THEN 0 ELSE digits END) AS magnitude, scale
        FROM (
          SELECT *, CASE WHEN is_late OR placed_at > exposed THEN 'after' WHEN out_of_range THEN 'out of range'
            WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $22::interval THEN 'before' WHEN placed_at >= exposed + $23::interval THEN 'outside'
            WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
            stands AND is_void AS cancelled
          FROM (
            SELECT *, number::float8 AS value, number::numeric AS digits, 0 AS scale
            FROM (SELECT *, CASE WHEN property ~ $21::text THEN substring(property, $20::text) END AS number FROM (SELECT *, decided2 AS property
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
                                OR items_total > 0 AND occurred_at + $15::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                                OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $16::interval) IS TRUE AS superseded,
                              sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                              sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                                min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                            FROM (
                              SELECT *, (late OR sequence_at > exposed AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $12::interval PRECEDING AND $13::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $13::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $14::interval
                                  ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $12::interval PRECEDING AND $13::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $14::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $14::interval) END) IS TRUE AS is_late
                              FROM (SELECT *, false AS out_of_range FROM (
                                  SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                    e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.properties ->> $2::text IS NOT NULL AS tells0, (CASE WHEN e.properties ->> $3::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $4::text) WHEN 'number' THEN trim_scale((e.properties -> $4::text)::numeric)::text
                                        ELSE e.properties ->> $4::text END) COLLATE "C" END) AS told0, e.properties ->> $5::text IS NOT NULL AS tells1, (CASE WHEN e.properties ->> $6::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $7::text) WHEN 'number' THEN trim_scale((e.properties -> $7::text)::numeric)::text
                                        ELSE e.properties ->> $7::text END) COLLATE "C" END) AS told1, e.items_total::text AS field1, e.properties ->> $8::text IS NOT NULL AS tells2, (CASE WHEN e.properties ->> $9::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $10::text) WHEN 'number' THEN trim_scale((e.properties -> $10::text)::numeric)::text
                                        ELSE e.properties ->> $10::text END) COLLATE "C" END) AS told2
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
                WHERE true AND (false OR (NOT (nullif(decided0, '') = ANY ($17::text[]))) OR (CASE WHEN decided1 ~ $18::text THEN left(decided1, 60)::float8 END > $19::float8)) AND items_total >= 0) described) numbered) purchase) a WHERE true) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $4 = items_total, $5 = items_total, $6 = -1m0s
SELECT count(*) AS texts, count(text) AS known, count(DISTINCT currency) AS currencies, min(CASE WHEN text <> '' AND (CASE WHEN text ~ $2::text THEN left(text, 60)::float8 END > $3::float8) IS NULL THEN text END) AS example
FROM (SELECT DISTINCT coalesce((CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
          ELSE e.properties ->> $5::text END) COLLATE "C" END), e.items_total::text) COLLATE "C" AS text, currency FROM (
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
