-- $3 = 1h0m0s, $4 = -1m0s, $6 = rounds, $7 = -1m0s, $9 = rounds, $12 = -1m0s, $14 = purchase
WITH changed AS (
  INSERT INTO kept_total (run_id, segments, hour, metric, unit_key, treatment, currency, acted, counted, value,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned)
  SELECT $1::integer, CASE WHEN NOT total.metric <> $15::integer THEN segments END,
    CASE WHEN total.metric <> $15::integer OR $16::boolean THEN date_bin('1 hour', exposed_at, $17::timestamptz) ELSE '-infinity' END, total.*
  FROM (SELECT $2::integer AS metric, unit_key, treatment, currency, acted, counted, value,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned FROM (
      SELECT unit_key, treatment, max(step)::text AS currency, true AS acted, 1::bigint AS counted, 0::numeric AS value,
        0::bigint AS before_exposure, 0::bigint AS after_stop, 0::bigint AS without_value, 0::bigint AS corrected,
        0::bigint AS cancelled, 0::bigint AS without_order, 0::bigint AS out_of_range, 1 AS volume, bool_or(unsigned)::int AS unsigned
      FROM (WITH step1 AS (
          SELECT unit_key, treatment, min(exposed) AS exposed, min(occurred_at) AS at, min(occurred_at) AS began, bool_and(unsigned) AS unsigned,
            (array_agg(e.id ORDER BY e.occurred_at, e.id))[:1] AS used
          FROM (SELECT * FROM (
              SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $4::interval AS since,
                'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($5::timestamptz, 'infinity') AS late,
                (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id
              FROM assignment a
              JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
              JOIN event e ON e.unit_key = a.unit_key
              WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.type = $6::text) seen WHERE NOT late AND occurred_at >= since) e
          GROUP BY unit_key, treatment), step2 AS (
          SELECT s.unit_key, s.treatment, s.exposed, min(e.occurred_at) AS at, s.began, bool_and(e.unsigned) AS unsigned,
            s.used || '{}'::uuid[] AS used
          FROM step1 s JOIN (SELECT * FROM (
              SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $7::interval AS since,
                'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($8::timestamptz, 'infinity') AS late,
                (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id
              FROM assignment a
              JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
              JOIN event e ON e.unit_key = a.unit_key
              WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.type = $9::text) seen WHERE NOT late AND occurred_at >= since) e ON e.unit_key = s.unit_key AND e.treatment = s.treatment
          WHERE e.occurred_at >= s.at AND e.occurred_at < s.began + $3::interval AND e.id <> ALL (s.used)
          GROUP BY s.unit_key, s.treatment, s.exposed, s.began, s.used), step3 AS (
          SELECT s.unit_key, s.treatment, s.exposed, min(e.occurred_at) AS at, s.began, bool_and(e.unsigned) AS unsigned,
            s.used || '{}'::uuid[] AS used
          FROM step2 s JOIN (
            SELECT unit_key, treatment, exposed, placed_at AS occurred_at, id, unsigned
            FROM (
              SELECT *, CASE WHEN late THEN 'after' WHEN out_of_range THEN 'out of range'
                WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < since THEN 'before'
                WHEN placed_at >= till THEN 'outside' WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
                stands AND purchases > 1 AND items_total + refunds <= 0 AS cancelled
              FROM (
                SELECT * FROM (
                  SELECT *, first_value(matches AND (came_first OR NOT overruled)) OVER (
                      PARTITION BY unit_key, late, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END
                    ORDER BY (tells AND (came_first OR NOT overruled)) IS NOT TRUE, abs(extract(epoch FROM occurred_at - placed_at)), received_at, id) AS chosen
                  FROM (
                    SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER (PARTITION BY unit_key, late, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END) IS NOT TRUE AS comes_off
                    FROM (
                      SELECT *, CASE WHEN first_at <= earliest + interval '300 seconds' THEN first_at
                        ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
                        items_total >= 0 AND 1 = row_number() OVER (
                          PARTITION BY unit_key, late, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END
                        ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR received_at = last_received) DESC,
                          occurred_at >= latest - interval '300 seconds' DESC, received_at DESC, occurred_at DESC, id) AS stands
                      FROM (
                        SELECT *, count(*) FILTER (WHERE came_first OR NOT overruled) OVER whole AS purchases,
                          coalesce(sum(items_total) FILTER (WHERE items_total < 0 AND NOT overruled) OVER whole, 0) AS refunds,
                          min(occurred_at) FILTER (WHERE items_total >= 0 AND came_first) OVER whole AS first_at,
                          min(occurred_at) FILTER (WHERE items_total >= 0 AND (came_first OR NOT overruled)) OVER whole AS earliest,
                          max(occurred_at) FILTER (WHERE items_total >= 0 AND NOT overruled) OVER whole AS latest,
                          max(received_at) FILTER (WHERE items_total >= 0 AND NOT overruled) OVER whole AS last_received
                        FROM (
                          SELECT *, (sender > min(coalesce(sender, 1)) FILTER (WHERE items_total >= 0) OVER whole) IS TRUE AS overruled,
                            received_at = min(received_at) FILTER (WHERE items_total >= 0) OVER whole AS came_first
                          FROM (
                            SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $12::interval AS since,
                              'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($13::timestamptz, 'infinity') AS late,
                              (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.received_at, e.value, e.items_total, e.discounts, e.currency, e.order_id, e.sender,
                              false AS out_of_range, e.properties ?| $10::text[] AS tells, e.properties @> $11::jsonb AS matches
                            FROM assignment a
                            JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
                            JOIN event e ON e.unit_key = a.unit_key
                            WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.type = $14::text) sent
                          WINDOW whole AS (PARTITION BY unit_key, late, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END)) seen
                        WINDOW whole AS (PARTITION BY unit_key, late, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END)
                      ) timed) ranked) told
                ) told
                WHERE chosen) purchase) judged
            WHERE fate = 'counts' AND stands AND NOT cancelled) e ON e.unit_key = s.unit_key AND e.treatment = s.treatment
          WHERE e.occurred_at >= s.at AND e.occurred_at < s.began + $3::interval
          GROUP BY s.unit_key, s.treatment, s.exposed, s.began, s.used) SELECT unit_key, treatment, 1 AS step, greatest(exposed, at) AS entered, unsigned FROM step1 UNION ALL SELECT unit_key, treatment, 2 AS step, greatest(exposed, at) AS entered, unsigned FROM step2 UNION ALL SELECT unit_key, treatment, 3 AS step, greatest(exposed, at) AS entered, unsigned FROM step3) taken
      GROUP BY unit_key, treatment) unit) total
  JOIN kept_unit u ON u.run_id = $1::integer AND u.unit_key = total.unit_key
  ORDER BY total.unit_key
  RETURNING *
)
INSERT INTO kept_sum AS k (run_id, metric, property, segment, hour, treatment, currency, counted, converted, capped, before_exposure, after_stop, without_value, corrected, cancelled, without_order, out_of_range, volume, unsigned, sum, squares, others, alone, other, other_squares, products, paired)
SELECT $1::integer, metric, property, segment, hour, treatment, coalesce(currency, ''), counted, converted, capped, before_exposure, after_stop, without_value, corrected, cancelled, without_order, out_of_range, volume, unsigned,
  sum::numeric, squares::numeric, 0, 0, 0, 0, 0, 0
FROM (
  SELECT metric, property, segment, hour, treatment, currency, sum(counted)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
    coalesce(sum(value), 0)::text AS sum, coalesce(sum(value * value), 0)::text AS squares,
    count(*) FILTER (WHERE capped) AS capped,
    sum(before_exposure) AS before_exposure, sum(after_stop) AS after_stop, sum(without_value) AS without_value,
    sum(corrected) AS corrected, sum(cancelled) AS cancelled, sum(without_order) AS without_order,
    sum(out_of_range) AS out_of_range, sum(volume) AS volume, sum(unsigned) AS unsigned
  FROM (
    SELECT metric, property, segment, hour, treatment, currency, counted, acted, value AS value, false AS capped,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned
    FROM (SELECT * FROM changed, LATERAL (SELECT '' AS property, '' AS segment) part) unit
  ) unit
  GROUP BY metric, property, segment, hour, treatment, currency) difference
ON CONFLICT (run_id, metric, property, segment, hour, treatment, currency) DO UPDATE SET counted = k.counted + excluded.counted, converted = k.converted + excluded.converted, capped = k.capped + excluded.capped, before_exposure = k.before_exposure + excluded.before_exposure, after_stop = k.after_stop + excluded.after_stop, without_value = k.without_value + excluded.without_value, corrected = k.corrected + excluded.corrected, cancelled = k.cancelled + excluded.cancelled, without_order = k.without_order + excluded.without_order, out_of_range = k.out_of_range + excluded.out_of_range, volume = k.volume + excluded.volume, unsigned = k.unsigned + excluded.unsigned, sum = k.sum + excluded.sum, squares = k.squares + excluded.squares, others = k.others + excluded.others, alone = k.alone + excluded.alone, other = k.other + excluded.other, other_squares = k.other_squares + excluded.other_squares, products = k.products + excluded.products, paired = k.paired + excluded.paired;
