SELECT width_bucket(came, $2::timestamptz[]) AS period, treatment, version,
  count(*) FILTER (WHERE NOT is_exposure) AS assigned, count(*) FILTER (WHERE is_exposure) AS exposed
FROM (
  SELECT *, CASE WHEN is_exposure THEN exposed_at ELSE assigned_at END AS came
  FROM (SELECT *, NOT excluded AND ($5::boolean OR NOT conflicting) AS counts FROM (
      SELECT a.treatment, a.version, a.assigned_at, CASE WHEN a.exposed_at IS NOT NULL THEN greatest(a.exposed_at, a.assigned_at) END AS exposed_at,
        a.unit_key IN (SELECT unit_key FROM exclusion) AS excluded,
        a.unit_key IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AS conflicting, 0 AS segment
      FROM (
        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
        FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
        LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1) a
      WHERE true AND greatest(a.exposed_at, a.assigned_at) < $3::timestamptz AND a.exposed_at IS NOT NULL AND a.assigned_at <= $4::timestamptz) found) member, (VALUES (false), (true)) kind (is_exposure)
) unit
WHERE counts AND (NOT is_exposure OR exposed_at <= coalesce($6::timestamptz, 'infinity'))
GROUP BY 1, 2, 3;

SELECT treatment, version, segment,
  count(*) FILTER (WHERE counts) AS assigned,
  count(*) FILTER (WHERE counts AND exposed_at <= coalesce($2::timestamptz, 'infinity')) AS exposed,
  count(*) FILTER (WHERE counts AND false) AS late,
  count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
  count(*) FILTER (WHERE excluded) AS excluded
FROM (SELECT *, NOT excluded AND ($5::boolean OR NOT conflicting) AS counts FROM (
    SELECT a.treatment, a.version, a.assigned_at, CASE WHEN a.exposed_at IS NOT NULL THEN greatest(a.exposed_at, a.assigned_at) END AS exposed_at,
      a.unit_key IN (SELECT unit_key FROM exclusion) AS excluded,
      a.unit_key IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AS conflicting, 0 AS segment
    FROM (
      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
      FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
      LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE a.run_id = $1) a
    WHERE true AND greatest(a.exposed_at, a.assigned_at) < $3::timestamptz AND a.exposed_at IS NOT NULL AND a.assigned_at <= $4::timestamptz) found) unit
GROUP BY 1, 2, 3
ORDER BY 1, 2, 3;

-- $2 = -24h0m0s, $3 = 1µs, $4 = -24h0m0s, $8 = -24h0m0s, $9 = -2160h0m0s, $11 = -2160h0m0s, $12 = -24h0m0s
SELECT count(*) AS orders FROM (
  SELECT unit_key, order_id, is_rebuilt, valid_from IS NOT NULL AND received_at > exposed
    AND (is_rebuilt OR coalesce(created_at, received_at) > exposed + $2::interval) AS is_unknown
  FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed + $8::interval AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.order_id, e.items_total, e.valid_from, e.created_at, e.received_at,
      (e.created_at + $3::interval = e.valid_from) IS TRUE AS is_rebuilt
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
          LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $6::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $7::timestamptz) a ON a.id = e.unit_key
    WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed + $4::interval OR e.valid_until > $5::timestamptz)) AND (e.valid_from > $5::timestamptz) IS NOT TRUE AND e.occurred_at >= a.exposed + $9::interval AND e.received_at <= $10::timestamptz) purchase
  WHERE NOT late AND items_total >= 0 AND occurred_at >= exposed + $11::interval AND occurred_at < exposed + $12::interval) totals WHERE is_unknown;

-- $4 = -24h0m0s, $8 = -24h0m0s, $9 = -2160h0m0s, $11 = 5m0s, $12 = -24h0m0s, $13 = 999.999ms, $14 = 5m0s, $15 = 1ms, $16 = 999.999ms, $17 = 5m0s, $18 = -24h0m0s, $19 = -2160h0m0s, $20 = -24h0m0s, $21 = -336h0m0s, $22 = visit, $26 = -2160h0m0s, $30 = -2160h0m0s, $31 = -24h0m0s, $32 = -336h0m0s
SELECT treatment AS cell, 0 AS period, concat_ws(',', sum(z0), sum(z1), sum(z2), sum(z3), sum(z4), sum(z5), sum(z6), sum(z0 * z0), sum(z0 * z1), sum(z0 * z2), sum(z0 * z3), sum(z0 * z4), sum(z0 * z5), sum(z0 * z6), sum(z1 * z1), sum(z1 * z2), sum(z1 * z3), sum(z1 * z4), sum(z1 * z5), sum(z1 * z6), sum(z2 * z2), sum(z2 * z3), sum(z2 * z4), sum(z2 * z5), sum(z2 * z6), sum(z3 * z3), sum(z3 * z4), sum(z3 * z5), sum(z3 * z6), sum(z4 * z4), sum(z4 * z5), sum(z4 * z6), sum(z5 * z5), sum(z5 * z6), sum(z6 * z6)) AS moments
FROM (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5, least(denominators, 2000000000)::bigint AS z6 FROM (
    SELECT unit_key, treatment, exposed, max(events) AS events, sum(amount)::bigint AS amount, max(recent) AS recent, max(denominators) AS denominators
    FROM (
      SELECT *, 0 AS denominators FROM (
        SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
          count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $21::interval) AS recent
        FROM (
          SELECT unit_key, treatment, exposed, placed_at AS occurred_at, stands AND NOT cancelled AS is_counted,
            CASE WHEN is_void THEN 0 ELSE items_total - coalesce(discounts, 0) END AS amount
          FROM (
            SELECT *, CASE WHEN is_late OR placed_at > exposed + $18::interval THEN 'after' WHEN out_of_range THEN 'out of range'
              WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $19::interval THEN 'outside' WHEN placed_at >= exposed + $20::interval THEN 'outside'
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
                              OR items_total > 0 AND occurred_at + $16::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                              OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $17::interval) IS TRUE AS superseded,
                            sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                            sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                              min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                          FROM (
                            SELECT *, (late OR sequence_at > exposed + $12::interval AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $13::interval PRECEDING AND $14::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $14::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $15::interval
                                ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $13::interval PRECEDING AND $14::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $15::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $15::interval) END) IS TRUE AS is_late
                            FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
                                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed + $8::interval AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                  e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $2::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $3::jsonb) AS told0
                                FROM event e JOIN (
                                  SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                                    greatest(a.exposed_at, a.assigned_at) AS exposed
                                  FROM (SELECT *, unit_key AS id FROM (
                                      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                      FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
                                      LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
                                      WHERE a.run_id = $1) s) a
                                  WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $6::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $7::timestamptz) a ON a.id = e.unit_key
                                WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed + $4::interval OR e.valid_until > $5::timestamptz)) AND (e.valid_from > $5::timestamptz) IS NOT TRUE AND e.occurred_at >= a.exposed + $9::interval AND e.received_at <= $10::timestamptz) e) dated
                            WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) sent
                          WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                        ) marked) seen
                      WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
                    ) timed) ranked
                  WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) told) told
              WHERE true AND decided0) purchase) judged WHERE fate = 'counts') earlier
        GROUP BY unit_key, treatment, exposed) own
      UNION ALL
      SELECT unit_key, treatment, exposed, 0, 0, 0, events FROM (
        SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
          count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $32::interval) AS recent
        FROM (
          SELECT unit_key, treatment, exposed, occurred_at, true AS is_counted, floor(least(greatest(coalesce(value, 0), -20000000), 20000000) * 100)::bigint AS amount
          FROM (
            SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $30::interval THEN 'outside' WHEN occurred_at >= exposed + $31::interval THEN 'outside' ELSE 'counts' END AS timing,
              (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
            FROM (
              SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, e.occurred_at > $25::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
              FROM event e JOIN (
                SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                  greatest(a.exposed_at, a.assigned_at) AS exposed
                FROM (SELECT *, unit_key AS id FROM (
                    SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                    FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
                    LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
                    WHERE a.run_id = $1) s) a
                WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $23::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $24::timestamptz) a ON a.id = e.unit_key
              WHERE e.type = $22::text AND e.occurred_at >= a.exposed + $26::interval AND (true AND (e.properties ?| $27::text[] IS NOT TRUE OR (e.properties IS NOT NULL AND e.properties @> $28::jsonb))) AND e.received_at <= $29::timestamptz) seen) timed WHERE timing = 'counts') earlier
        GROUP BY unit_key, treatment, exposed) other
    ) together
    GROUP BY unit_key, treatment, exposed) totals) history
WHERE true
GROUP BY 1, 2;

-- $10 = 5m0s, $12 = 999.999ms, $13 = 5m0s, $14 = 1ms, $15 = 999.999ms, $16 = 5m0s, $18 = -1m0s, $19 = visit, $23 = -336h0m0s, $27 = -1m0s
SELECT period, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(amount), 0)::text AS sum, coalesce(sum(amount * amount), 0)::text AS squares, count(*) FILTER (WHERE is_capped) AS capped,
  coalesce(sum(volume), 0)::text AS exact_volume, coalesce(sum(unsigned), 0)::text AS exact_unsigned,
  coalesce(sum(before_exposure), 0)::bigint AS before_exposure, coalesce(sum(after_stop), 0)::bigint AS after_stop, coalesce(sum(without_value), 0)::bigint AS without_value,
  coalesce(sum(corrected), 0)::bigint AS corrected, coalesce(sum(cancelled), 0)::bigint AS cancelled, coalesce(sum(without_order), 0)::bigint AS without_order,
  coalesce(sum(out_of_range), 0)::bigint AS out_of_range,
  count(*) FILTER (WHERE other <> 0) AS others, count(*) FILTER (WHERE amount <> 0 AND pair = 0) AS alone, coalesce(sum(other), 0)::text AS other,
  coalesce(sum(other * other), 0)::text AS other_squares, coalesce(sum(amount * pair), 0)::text AS products,
  coalesce(sum(CASE WHEN pair <> 0 THEN amount ELSE 0 END), 0)::text AS paired
FROM (
  SELECT *, CASE WHEN is_capped THEN greatest(pair, 1) ELSE value END AS amount
  FROM (SELECT *, false AS is_capped FROM (SELECT *, max(other) OVER (PARTITION BY unit_key, treatment, period) AS pair FROM (
        SELECT unit_key, treatment, period, currency, bool_or(acted) AS acted,
          sum(CASE WHEN fate = 'counts' THEN events END)::bigint AS counted,
          coalesce(sum(CASE WHEN fate = 'counts' THEN value END), 0)::numeric AS value,
          coalesce(sum(value) FILTER (WHERE fate = 'other'), 0) AS other,
          sum(CASE WHEN fate = 'before' THEN events END) AS before_exposure,
          sum(CASE WHEN fate = 'after' THEN events END) AS after_stop,
          NULL::integer AS without_value,
          sum(CASE WHEN fate = 'corrected' THEN events END) AS corrected,
          sum(CASE WHEN fate = 'counts' AND cancelled THEN events END) AS cancelled,
          sum(CASE WHEN fate = 'stray' THEN events END) AS without_order,
          sum(CASE WHEN fate = 'out of range' THEN events END) AS out_of_range,
          sum(CASE WHEN fate = 'counts' THEN magnitude END) AS volume,
          sum(CASE WHEN fate = 'counts' AND unsigned THEN magnitude END) AS unsigned
        FROM (
          SELECT unit_key, treatment, currency::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
            0 AS period, unsigned, 1 AS events, (items_total::numeric - coalesce(discounts, 0) IS NOT NULL)::integer AS valued,
            CASE WHEN is_void THEN 0 ELSE items_total::numeric - coalesce(discounts, 0) END AS value, abs(CASE WHEN is_void THEN 0 ELSE items_total::numeric - coalesce(discounts, 0) END) AS magnitude, scale
          FROM (
            SELECT *, CASE WHEN is_late OR placed_at > $17::timestamptz THEN 'after' WHEN out_of_range THEN 'out of range'
              WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $18::interval THEN 'before'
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
                            SELECT *, (late OR sequence_at > $11::timestamptz AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $12::interval PRECEDING AND $13::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $13::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $14::interval
                                ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $12::interval PRECEDING AND $13::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $14::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $14::interval) END) IS TRUE AS is_late
                            FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
                                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > $8::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                  e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $2::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $3::jsonb) AS told0
                                FROM event e JOIN (
                                  SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                                    greatest(a.exposed_at, a.assigned_at) AS exposed
                                  FROM (SELECT *, unit_key AS id FROM (
                                      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                      FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
                                      LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
                                      WHERE a.run_id = $1) s) a
                                  WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $6::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $7::timestamptz) a ON a.id = e.unit_key
                                WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > $4::timestamptz OR e.valid_until > $5::timestamptz)) AND (e.valid_from > $5::timestamptz) IS NOT TRUE AND e.received_at <= $9::timestamptz) e) dated
                            WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) sent
                          WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                        ) marked) seen
                      WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
                    ) timed) ranked
                  WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) told) told
              WHERE true AND decided0) purchase) a WHERE true
          UNION ALL
          SELECT unit_key, treatment, currency, 'other', false, false, period, unsigned, events, valued, value, magnitude, scale FROM (
            SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, period, unsigned,
              events, events AS valued, events AS value, events AS magnitude, scale
            FROM (SELECT *, timing AS fate FROM (
                SELECT unit_key, treatment, timing, too_large, unsigned, period, scale,
                  count(*)::integer AS events, count(value)::integer AS valued, sum(digits) AS digits, sum(abs(digits)) AS magnitude
                FROM (
                  SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $27::interval THEN 'before' ELSE 'counts' END AS timing,
                    (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
                  FROM (
                    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, e.occurred_at > $22::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                    FROM event e JOIN (
                      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                        greatest(a.exposed_at, a.assigned_at) AS exposed
                      FROM (SELECT *, unit_key AS id FROM (
                          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                          FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
                          LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
                          WHERE a.run_id = $1) s) a
                      WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $20::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $21::timestamptz) a ON a.id = e.unit_key
                    WHERE e.type = $19::text AND e.occurred_at >= a.exposed + $23::interval AND (true AND (e.properties ?| $24::text[] IS NOT TRUE OR (e.properties IS NOT NULL AND e.properties @> $25::jsonb))) AND e.received_at <= $26::timestamptz) seen) timed
                GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) other WHERE fate = 'counts') act
        WHERE period IS NOT NULL
        GROUP BY unit_key, treatment, period, currency) unit) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $8 = 5m0s, $9 = 999.999ms, $10 = 5m0s, $11 = 1ms, $12 = 999.999ms, $13 = 5m0s, $14 = -336h0m0s, $15 = -1m0s, $16 = visit, $20 = -336h0m0s, $24 = -336h0m0s, $25 = -1m0s
SELECT period, treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
  coalesce(sum(amount), 0)::text AS sum, coalesce(sum(amount * amount), 0)::text AS squares, count(*) FILTER (WHERE is_capped) AS capped,
  coalesce(sum(volume), 0)::text AS exact_volume, coalesce(sum(unsigned), 0)::text AS exact_unsigned,
  coalesce(sum(before_exposure), 0)::bigint AS before_exposure, coalesce(sum(after_stop), 0)::bigint AS after_stop, coalesce(sum(without_value), 0)::bigint AS without_value,
  coalesce(sum(corrected), 0)::bigint AS corrected, coalesce(sum(cancelled), 0)::bigint AS cancelled, coalesce(sum(without_order), 0)::bigint AS without_order,
  coalesce(sum(out_of_range), 0)::bigint AS out_of_range,
  count(*) FILTER (WHERE other <> 0) AS others, count(*) FILTER (WHERE amount <> 0 AND pair = 0) AS alone, coalesce(sum(other), 0)::text AS other,
  coalesce(sum(other * other), 0)::text AS other_squares, coalesce(sum(amount * pair), 0)::text AS products,
  coalesce(sum(CASE WHEN pair <> 0 THEN amount ELSE 0 END), 0)::text AS paired
FROM (
  SELECT *, CASE WHEN is_capped THEN greatest(pair, 1) ELSE value END AS amount
  FROM (SELECT *, false AS is_capped FROM (SELECT *, max(other) OVER (PARTITION BY unit_key, treatment, period) AS pair FROM (
        SELECT unit_key, treatment, period, currency, bool_or(acted) AS acted,
          sum(CASE WHEN fate = 'counts' THEN events END)::bigint AS counted,
          coalesce(sum(CASE WHEN fate = 'counts' THEN value END), 0)::numeric AS value,
          coalesce(sum(value) FILTER (WHERE fate = 'other'), 0) AS other,
          sum(CASE WHEN fate = 'before' THEN events END) AS before_exposure,
          sum(CASE WHEN fate = 'after' THEN events END) AS after_stop,
          NULL::integer AS without_value,
          sum(CASE WHEN fate = 'corrected' THEN events END) AS corrected,
          sum(CASE WHEN fate = 'counts' AND cancelled THEN events END) AS cancelled,
          sum(CASE WHEN fate = 'stray' THEN events END) AS without_order,
          sum(CASE WHEN fate = 'out of range' THEN events END) AS out_of_range,
          sum(CASE WHEN fate = 'counts' THEN magnitude END) AS volume,
          sum(CASE WHEN fate = 'counts' AND unsigned THEN magnitude END) AS unsigned
        FROM (
          SELECT unit_key, treatment, currency::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
            0 AS period, unsigned, 1 AS events, (items_total::numeric - coalesce(discounts, 0) IS NOT NULL)::integer AS valued,
            CASE WHEN is_void THEN 0 ELSE items_total::numeric - coalesce(discounts, 0) END AS value, abs(CASE WHEN is_void THEN 0 ELSE items_total::numeric - coalesce(discounts, 0) END) AS magnitude, scale
          FROM (
            SELECT *, CASE WHEN is_late OR placed_at > exposed THEN 'after' WHEN out_of_range THEN 'out of range'
              WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $14::interval THEN 'before' WHEN placed_at >= exposed + $15::interval THEN 'outside'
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
                              OR items_total > 0 AND occurred_at + $12::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                              OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $13::interval) IS TRUE AS superseded,
                            sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                            sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                              min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                          FROM (
                            SELECT *, (late OR sequence_at > exposed AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $9::interval PRECEDING AND $10::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $10::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $11::interval
                                ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $9::interval PRECEDING AND $10::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $11::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $11::interval) END) IS TRUE AS is_late
                            FROM (SELECT *, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range FROM (
                                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                                  e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale, e.properties ?| $2::text[] AS tells0, (e.properties IS NOT NULL AND e.properties @> $3::jsonb) AS told0
                                FROM event e JOIN (
                                  SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                                    greatest(a.exposed_at, a.assigned_at) AS exposed
                                  FROM (SELECT *, unit_key AS id FROM (
                                      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                                      FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
                                      LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
                                      WHERE a.run_id = $1) s) a
                                  WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $5::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $6::timestamptz) a ON a.id = e.unit_key
                                WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed OR e.valid_until > $4::timestamptz)) AND (e.valid_from > $4::timestamptz) IS NOT TRUE AND e.received_at <= $7::timestamptz) e) dated
                            WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) sent
                          WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
                        ) marked) seen
                      WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
                    ) timed) ranked
                  WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) told) told
              WHERE true AND decided0) purchase) a WHERE true
          UNION ALL
          SELECT unit_key, treatment, currency, 'other', false, false, period, unsigned, events, valued, value, magnitude, scale FROM (
            SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, period, unsigned,
              events, events AS valued, events AS value, events AS magnitude, scale
            FROM (SELECT *, timing AS fate FROM (
                SELECT unit_key, treatment, timing, too_large, unsigned, period, scale,
                  count(*)::integer AS events, count(value)::integer AS valued, sum(digits) AS digits, sum(abs(digits)) AS magnitude
                FROM (
                  SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $24::interval THEN 'before' WHEN occurred_at >= exposed + $25::interval THEN 'outside' ELSE 'counts' END AS timing,
                    (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
                  FROM (
                    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, e.occurred_at > $19::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                    FROM event e JOIN (
                      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                        greatest(a.exposed_at, a.assigned_at) AS exposed
                      FROM (SELECT *, unit_key AS id FROM (
                          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                          FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
                          LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
                          WHERE a.run_id = $1) s) a
                      WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $17::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $18::timestamptz) a ON a.id = e.unit_key
                    WHERE e.type = $16::text AND e.occurred_at >= a.exposed + $20::interval AND (true AND (e.properties ?| $21::text[] IS NOT TRUE OR (e.properties IS NOT NULL AND e.properties @> $22::jsonb))) AND e.received_at <= $23::timestamptz) seen) timed
                GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) other WHERE fate = 'counts') act
        WHERE period IS NOT NULL
        GROUP BY unit_key, treatment, period, currency) unit) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = device, $3 = device, $10 = -1m0s
SELECT count(*) AS orders FROM (
  SELECT order_id FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > $8::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.order_id, e.items_total, e.valid_from, e.sender, (CASE WHEN e.properties ->> $2::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $3::text) WHEN 'number' THEN trim_scale((e.properties -> $3::text)::numeric)::text
          ELSE e.properties ->> $3::text END) COLLATE "C" END) AS text
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
          LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $6::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $7::timestamptz) a ON a.id = e.unit_key
    WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > $4::timestamptz OR e.valid_until > $5::timestamptz)) AND (e.valid_from > $5::timestamptz) IS NOT TRUE AND e.received_at <= $9::timestamptz) total
  WHERE NOT late AND items_total > 0 AND order_id IS NOT NULL AND occurred_at >= exposed + $10::interval
  GROUP BY unit_key, order_id, coalesce(sender, 1) HAVING min(text) <> max(text) AND count(valid_from) = 0
) corrected;

-- $4 = device, $5 = device, $12 = -1m0s
SELECT count(*) AS texts, count(text) AS known, count(DISTINCT currency) AS currencies, min(CASE WHEN text <> '' AND NOT (nullif(text, '') = ANY ($2::text[])) AND translate(trim(text), 'ABCDEFGHIJKLMNOPQRSTUVWXYZ', 'abcdefghijklmnopqrstuvwxyz') = ANY ($3::text[]) THEN text END) AS example
FROM (SELECT DISTINCT (CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
        ELSE e.properties ->> $5::text END) COLLATE "C" END) COLLATE "C" AS text, currency FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > $10::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
          LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $8::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $9::timestamptz) a ON a.id = e.unit_key
    WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > $6::timestamptz OR e.valid_until > $7::timestamptz)) AND (e.valid_from > $7::timestamptz) IS NOT TRUE AND e.received_at <= $11::timestamptz) e WHERE NOT late AND occurred_at >= exposed + $12::interval) listed;

-- $3 = device, $4 = device, $11 = -1m0s
SELECT treatment::smallint AS cell, count(*) AS units, round(sum(missing))::bigint AS missing, round(sum(failing))::bigint AS failing
FROM (
  SELECT treatment, avg(CASE WHEN text IS NULL THEN 1 ELSE 0 END) AS missing,
    avg(CASE WHEN text IS NOT NULL AND NOT (nullif(text, '') = ANY ($2::text[])) THEN 1 ELSE 0 END) AS failing
  FROM (SELECT unit_key, treatment, (CASE WHEN e.properties ->> $3::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $4::text) WHEN 'number' THEN trim_scale((e.properties -> $4::text)::numeric)::text
          ELSE e.properties ->> $4::text END) COLLATE "C" END) AS text FROM (
      SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > $9::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
      FROM event e JOIN (
        SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
          greatest(a.exposed_at, a.assigned_at) AS exposed
        FROM (SELECT *, unit_key AS id FROM (
            SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
            FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
            LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1) s) a
        WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $7::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $8::timestamptz) a ON a.id = e.unit_key
      WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > $5::timestamptz OR e.valid_until > $6::timestamptz)) AND (e.valid_from > $6::timestamptz) IS NOT TRUE AND e.received_at <= $10::timestamptz) e WHERE NOT late AND occurred_at >= exposed + $11::interval AND (e.items_total <= 0) IS NOT TRUE) listed
  GROUP BY unit_key, treatment
) unit
GROUP BY 1;

-- $8 = 5m0s, $12 = -1m0s
WITH refund AS MATERIALIZED (
  SELECT e.order_id, coalesce(m.person, e.unit_key) AS person, e.items_total < 0 AS is_refund, (
    SELECT min(own.occurred_at) FROM event own
    WHERE own.unit_key = e.unit_key AND own.order_id = e.order_id AND own.type = 'purchase' AND own.items_total > 0) AS placed_at
  FROM event e TABLESAMPLE SYSTEM (least(100, 100.0 * 20000 * 8192 / greatest(1, (SELECT sum(heap_bytes)::bigint FROM event_partition)))) REPEATABLE (1) LEFT JOIN alias m ON m.unit_key = e.unit_key
  WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND coalesce(e.sender, 1) = 1 AND e.occurred_at >= $9::timestamptz AND NOT (coalesce(e.valid_from, e.occurred_at) > $10::timestamptz) AND e.received_at <= $11::timestamptz AND e.items_total <= 0
)
SELECT count(*) AS orders FROM (
  SELECT total.order_id FROM (
    SELECT * FROM (
      SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > $6::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.order_id, e.items_total
      FROM event e JOIN (
        SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
          greatest(a.exposed_at, a.assigned_at) AS exposed
        FROM (SELECT *, unit_key AS id FROM (
            SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
            FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
            LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1) s) a
        WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $4::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $5::timestamptz) a ON a.id = e.unit_key
      WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > $2::timestamptz OR e.valid_until > $3::timestamptz)) AND (e.valid_from > $3::timestamptz) IS NOT TRUE AND e.received_at <= $7::timestamptz) seen
    WHERE EXISTS (SELECT 1 FROM refund) AND (order_id IN (SELECT order_id FROM refund)) IS TRUE AND NOT late AND occurred_at >= exposed + $12::interval
  ) total FULL JOIN refund ON refund.order_id = total.order_id
  GROUP BY total.order_id
    HAVING count(DISTINCT total.unit_key) FILTER (WHERE total.items_total > 0) = 1 AND (
      bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND is_refund AND refund.placed_at IS NULL)
      OR bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND is_refund AND refund.placed_at BETWEEN total.occurred_at - $8::interval AND total.occurred_at + $8::interval) AND min(total.items_total) >= 0
      OR bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND NOT is_refund AND refund.placed_at IS NULL) AND NOT bool_or(total.items_total = 0))
) refunded;

-- $8 = -1m0s, $9 = 24h0m0s, $10 = 5m0s, $12 = 999.999ms, $13 = 999.999ms, $17 = 5m0s, $24 = 5m0s, $26 = 999.999ms, $27 = 5m0s, $28 = 1ms, $29 = 999.999ms, $30 = 5m0s, $32 = -1m0s
WITH counted AS MATERIALIZED (
  SELECT * FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > $6::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
      e.items_total, e.discounts, e.currency, e.order_id, e.sender
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
          LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $4::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $5::timestamptz) a ON a.id = e.unit_key
    WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > $2::timestamptz OR e.valid_until > $3::timestamptz)) AND (e.valid_from > $3::timestamptz) IS NOT TRUE AND e.received_at <= $7::timestamptz) seen
  WHERE NOT late AND occurred_at >= exposed + $8::interval
)
SELECT DISTINCT problem FROM (
  SELECT CASE
    WHEN bool_or(valid_from = occurred_at AND sequence_at - CASE WHEN is_unstamped THEN $9::interval ELSE $10::interval END > $11::timestamptz) THEN 'late_states'
    WHEN count(valid_from) = 0 AND count(DISTINCT items_total) FILTER (WHERE items_total > 0) > 1 AND max(occurred_at) FILTER (WHERE items_total > 0) <= min(occurred_at) FILTER (WHERE items_total > 0) + $12::interval AND max(sequence_at) FILTER (WHERE items_total > 0) <= min(sequence_at) FILTER (WHERE items_total > 0) + $13::interval
    THEN 'line_items'
    WHEN bool_and(coalesce(discounts, 0) > items_total) FILTER (WHERE items_total > 0) THEN 'excess_discounts'
    WHEN count(*) FILTER (WHERE items_total < 0 AND order_id IS NOT NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) > count(DISTINCT (items_total, occurred_at)) FILTER (WHERE items_total < 0 AND order_id IS NOT NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) THEN 'repeated_refunds'
    WHEN min(items_total) FILTER (WHERE items_total >= 0 AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) = nullif(max(items_total) + sum(items_total) FILTER (WHERE items_total < 0), 0)
    AND order_id IS NOT NULL THEN 'net_totals'
    WHEN order_id IS NULL AND count(*) FILTER (WHERE (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) > 1 THEN 'repeated_purchases'
    END AS problem
  FROM counted
  GROUP BY unit_key, order_id, CASE WHEN order_id IS NULL THEN occurred_at END, CASE WHEN order_id IS NULL THEN items_total END, coalesce(sender, 1)
  UNION ALL
  SELECT 'stray_totals' AS problem
  FROM (SELECT * FROM counted WHERE items_total > 0) total FULL JOIN (
    SELECT *, count(*) OVER (PARTITION BY order_id) AS persons FROM (
      SELECT e.order_id, coalesce(m.person, e.unit_key) AS person, min(e.occurred_at) AS first_at, min(e.items_total) AS lowest, max(e.items_total) AS highest
      FROM event e TABLESAMPLE SYSTEM (least(100, 100.0 * 20000 * 8192 / greatest(1, (SELECT sum(heap_bytes)::bigint FROM event_partition)))) REPEATABLE (1) LEFT JOIN alias m ON m.unit_key = e.unit_key
      WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND coalesce(e.sender, 1) = 1 AND e.occurred_at >= $14::timestamptz AND NOT (coalesce(e.valid_from, e.occurred_at) > $15::timestamptz) AND e.received_at <= $16::timestamptz AND e.items_total > 0 AND (e.order_id IN (SELECT order_id FROM counted)) IS TRUE
      GROUP BY 1, 2
    ) named
  ) other ON other.order_id = total.order_id AND other.persons <= 2 AND other.person <> total.unit_key
  GROUP BY total.order_id, total.unit_key
    HAVING count(DISTINCT other.person) = 1 AND min(other.first_at) >= min(total.occurred_at) - $17::interval
    AND NOT (bool_or(total.items_total = other.lowest) AND bool_or(total.items_total = other.highest))
  UNION ALL
  SELECT 'zero_totals' AS problem
  FROM (
    SELECT *, CASE WHEN is_late OR placed_at > $31::timestamptz THEN 'after' WHEN out_of_range THEN 'out of range'
      WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $32::interval THEN 'before'
      WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
      stands AND is_void AS cancelled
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
                  OR items_total > 0 AND occurred_at + $29::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                  OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $30::interval) IS TRUE AS superseded,
                sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                  min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
              FROM (
                SELECT *, (late OR sequence_at > $25::timestamptz AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $26::interval PRECEDING AND $27::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $27::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $28::interval
                    ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $26::interval PRECEDING AND $27::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $28::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $28::interval) END) IS TRUE AS is_late
                FROM (SELECT *, false AS out_of_range FROM (
                    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > $22::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                      e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale
                    FROM event e JOIN (
                      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                        greatest(a.exposed_at, a.assigned_at) AS exposed
                      FROM (SELECT *, unit_key AS id FROM (
                          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                          FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
                          LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
                          WHERE a.run_id = $1) s) a
                      WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $20::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $21::timestamptz) a ON a.id = e.unit_key
                    WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > $18::timestamptz OR e.valid_until > $19::timestamptz)) AND (e.valid_from > $19::timestamptz) IS NOT TRUE AND e.received_at <= $23::timestamptz) e) dated
                WINDOW alike AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, coalesce(sender, 1))) sent
              WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
            ) marked) seen
          WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
        ) timed) ranked
      WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) judged
  WHERE fate = 'counts' AND stands AND NOT cancelled
    HAVING count(*) FILTER (WHERE items_total = 0 AND order_id IS NOT NULL) BETWEEN 1 AND count(*) FILTER (WHERE items_total > 0)
) examined WHERE problem IS NOT NULL ORDER BY 1;

-- $10 = -24h0m0s, $11 = -1m0s
SELECT unit.cell, count(*) AS units, count(early.unit_key) AS matching
FROM (SELECT a.unit_key, (a.treatment)::smallint AS cell FROM (
    SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
    FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
    LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
    WHERE a.run_id = $1) a WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $2::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $3::timestamptz) unit
LEFT JOIN (
  SELECT DISTINCT unit_key FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > $8::timestamptz AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM (SELECT * FROM assignment WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) a
          LEFT JOIN (SELECT * FROM exposure WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1) s) a
      WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) < $6::timestamptz AND a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM (SELECT * FROM assignment_conflict WHERE imported_at IS NULL OR imported_at <= '2126-01-10T00:00:00Z'::timestamptz) c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) <= $7::timestamptz) a ON a.id = e.unit_key
    WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > $4::timestamptz OR e.valid_until > $5::timestamptz)) AND (e.valid_from > $5::timestamptz) IS NOT TRUE AND e.received_at <= $9::timestamptz) seen
  WHERE occurred_at >= exposed + $10::interval AND occurred_at < exposed + $11::interval
) early ON early.unit_key = unit.unit_key
GROUP BY 1;
