-- $2 = 1m0s, $5 = 1m0s
SELECT treatment, period, count(*) AS units, sum(sessions)::bigint AS sessions, sum(events)::bigint AS events
FROM (
  SELECT treatment, unit_key, width_bucket(occurred_at, $8::timestamptz[]) AS period,
    count(*) FILTER (WHERE type = 'session') AS sessions,
    count(*) FILTER (WHERE type = $9::text) AS events
  FROM (
    SELECT treatment, unit_key, since, type, occurred_at FROM (
      SELECT a.treatment, a.unit_key, a.exposed - $2::interval AS since, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range, false AS late,
        e.type, e.occurred_at, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
        e.items_total, e.discounts, e.currency, e.order_id, e.sender
      FROM event e JOIN (
        SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
          greatest(a.exposed_at, a.assigned_at) AS exposed
        FROM (SELECT *, unit_key AS id FROM (
            SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
            FROM assignment a
            LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1) s) a
        WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
      WHERE NOT (false)
        AND (e.type NOT LIKE '(%' OR e.type = 'purchase') AND NOT (e.valid_from IS NOT NULL AND e.items_total >= 0) AND e.occurred_at >= $3::timestamptz AND e.occurred_at < $4::timestamptz) plain
    UNION ALL
    SELECT treatment, unit_key, since, type, occurred_at FROM (
      SELECT *, row_number() OVER (PARTITION BY unit_key, order_id ORDER BY sequence_at DESC, occurred_at DESC, id) AS age
      FROM (
        SELECT a.treatment, a.unit_key, a.exposed - $5::interval AS since, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range, false AS late,
          e.type, e.occurred_at, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
          e.items_total, e.discounts, e.currency, e.order_id, e.sender
        FROM event e JOIN (
          SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
            greatest(a.exposed_at, a.assigned_at) AS exposed
          FROM (SELECT *, unit_key AS id FROM (
              SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
              FROM assignment a
              LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
              WHERE a.run_id = $1) s) a
          WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
        WHERE NOT (false) AND e.type = 'purchase' AND (e.valid_from IS NOT NULL AND e.items_total >= 0)) versions
    ) ranked
    WHERE age = 1 AND occurred_at >= $6::timestamptz AND occurred_at < $7::timestamptz) did
  WHERE occurred_at >= since
  GROUP BY treatment, unit_key, period
) unit
GROUP BY treatment, period;

-- $2 = 1m0s, $6 = 5m0s, $7 = 999.999ms, $8 = 5m0s
SELECT treatment, period, currency::text AS currency, grouping(currency) = 1 AS every,
  count(*) FILTER (WHERE bought) AS orders, count(DISTINCT unit_key) FILTER (WHERE bought) AS buyers,
  count(*) FILTER (WHERE out_of_range) AS out_of_range,
  greatest(-9000000000000000000, least(9000000000000000000, coalesce(sum(items_total) FILTER (WHERE NOT out_of_range AND NOT is_void), 0)))::bigint AS items_total,
  greatest(-9000000000000000000, least(9000000000000000000, coalesce(sum(discounts) FILTER (WHERE NOT out_of_range AND NOT is_void), 0)))::bigint AS discounts,
  greatest(-9000000000000000000, least(9000000000000000000, coalesce(sum(items_total::numeric - discounts) FILTER (WHERE NOT out_of_range AND NOT is_void), 0)))::bigint AS sales
FROM (
  SELECT treatment, unit_key, width_bucket(placed_at, $5::timestamptz[]) AS period, currency, items_total, coalesce(discounts, 0) AS discounts,
    out_of_range, is_void, NOT out_of_range AND stands AND NOT is_void AS bought
  FROM (
    SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
      bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
            OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
    FROM (
      SELECT *, CASE WHEN first_at <= earliest + $6::interval THEN first_at
        ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
        items_total >= 0 AND 1 = row_number() OVER (
          PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
        ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
          occurred_at >= latest - $6::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                OR items_total > 0 AND occurred_at + $7::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $8::interval) IS TRUE AS superseded,
              sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
              sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
            FROM (SELECT *, late AS is_late FROM (
                SELECT a.treatment, a.unit_key, a.exposed - $2::interval AS since, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range, false AS late,
                  e.type, e.occurred_at, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                  e.items_total, e.discounts, e.currency, e.order_id, e.sender
                FROM event e JOIN (
                  SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                    greatest(a.exposed_at, a.assigned_at) AS exposed
                  FROM (SELECT *, unit_key AS id FROM (
                      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                      FROM assignment a
                      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                      WHERE a.run_id = $1) s) a
                  WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                WHERE NOT (false)
                  AND e.type = 'purchase' AND (e.order_id IS NOT NULL OR e.occurred_at >= $3::timestamptz AND e.occurred_at < $4::timestamptz)) dated) sent
            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
          ) marked) seen
        WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
      ) timed) ranked
    WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
  ) purchase
  WHERE placed_at >= since AND placed_at >= $9::timestamptz AND placed_at < $10::timestamptz AND (stands OR comes_off) AND NOT (is_late OR false)
) counted
GROUP BY GROUPING SETS ((treatment, period, currency), (treatment, period));
