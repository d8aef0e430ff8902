-- $3 = -1m0s, $5 = purchase
WITH changed AS (
  INSERT INTO kept_total (run_id, segments, hour, metric, unit_key, treatment, currency, acted, counted, value,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned)
  SELECT $1::integer, CASE WHEN NOT total.metric <> $6::integer THEN segments END,
    CASE WHEN total.metric <> $6::integer OR $7::boolean THEN date_bin('1 hour', exposed_at, $8::timestamptz) ELSE '-infinity' END, total.*
  FROM (SELECT $2::integer AS metric, unit_key, treatment, currency, acted, counted, value,
      before_exposure, after_stop, without_value,
      corrected, cancelled, without_order,
      out_of_range, volume, unsigned FROM (
      SELECT unit_key, treatment, currency, bool_or(acted) AS acted,
        count(*) FILTER (WHERE fate = 'counts') AS counted,
        coalesce(sum(value) FILTER (WHERE fate = 'counts'), 0) AS value,
        count(*) FILTER (WHERE fate = 'before') AS before_exposure,
        count(*) FILTER (WHERE fate = 'after') AS after_stop,
        count(*) FILTER (WHERE fate = 'counts' AND value IS NULL) AS without_value,
        count(*) FILTER (WHERE fate = 'corrected') AS corrected,
        count(*) FILTER (WHERE fate = 'counts' AND cancelled) AS cancelled,
        count(*) FILTER (WHERE fate = 'stray') AS without_order,
        count(*) FILTER (WHERE fate = 'out of range') AS out_of_range,
        coalesce(sum(abs(value)) FILTER (WHERE fate = 'counts'), 0) AS volume,
        coalesce(sum(abs(value)) FILTER (WHERE fate = 'counts' AND unsigned), 0) AS unsigned
      FROM (
        SELECT unit_key, treatment, currency::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled, items_total::numeric - coalesce(discounts, 0) AS value,
          exposed, greatest(exposed, placed_at) AS entered, unsigned
        FROM (
          SELECT *, CASE WHEN late THEN 'after' WHEN out_of_range THEN 'out of range'
            WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < since THEN 'before'
            WHEN placed_at >= till THEN 'outside' WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
            stands AND purchases > 1 AND items_total + refunds <= 0 AS cancelled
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
                    SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $3::interval AS since,
                      'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($4::timestamptz, 'infinity') AS late,
                      (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.received_at, e.value, e.items_total, e.discounts, e.currency, e.order_id, e.sender,
                      (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range
                    FROM assignment a
                    JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
                    JOIN event e ON e.unit_key = a.unit_key
                    WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND e.type = $5::text) sent
                  WINDOW whole AS (PARTITION BY unit_key, late, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END)) seen
                WINDOW whole AS (PARTITION BY unit_key, late, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END)
              ) timed) ranked) purchase) judged) act
      GROUP BY unit_key, treatment, currency) unit) total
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
