SELECT treatment, period, count(*) AS units, sum(sessions)::bigint AS sessions, sum(events)::bigint AS events
FROM (
  SELECT treatment, unit_key, width_bucket(occurred_at, $6::timestamptz[]) AS period,
    count(*) FILTER (WHERE type = 'session') AS sessions,
    count(*) FILTER (WHERE type = $7::text) AS events
  FROM (
    SELECT treatment, unit_key, since, type, occurred_at FROM (
      SELECT $1::integer AS treatment, e.unit_key AS unit_key, '-infinity'::timestamptz AS since, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range, false AS late,
        e.type, e.occurred_at, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
        e.items_total, e.discounts, e.currency, e.order_id, e.sender
      FROM event e
      WHERE e.unit_key NOT IN (SELECT unit_key FROM exclusion)
        AND (e.type NOT LIKE '(%' OR e.type = 'purchase') AND NOT (e.valid_from IS NOT NULL AND e.items_total >= 0) AND e.occurred_at >= $2::timestamptz AND e.occurred_at < $3::timestamptz) plain
    UNION ALL
    SELECT treatment, unit_key, since, type, occurred_at FROM (
      SELECT *, row_number() OVER (PARTITION BY unit_key, order_id ORDER BY sequence_at DESC, occurred_at DESC, id) AS age
      FROM (
        SELECT $1::integer AS treatment, e.unit_key AS unit_key, '-infinity'::timestamptz AS since, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range, false AS late,
          e.type, e.occurred_at, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
          e.items_total, e.discounts, e.currency, e.order_id, e.sender
        FROM event e
        WHERE e.unit_key NOT IN (SELECT unit_key FROM exclusion) AND e.type = 'purchase' AND (e.valid_from IS NOT NULL AND e.items_total >= 0)) versions
    ) ranked
    WHERE age = 1 AND occurred_at >= $4::timestamptz AND occurred_at < $5::timestamptz) did
  WHERE occurred_at >= since
  GROUP BY treatment, unit_key, period
) unit
GROUP BY treatment, period;

-- $5 = 5m0s, $6 = 999.999ms, $7 = 5m0s
SELECT treatment, period, currency::text AS currency, grouping(currency) = 1 AS every,
  count(*) FILTER (WHERE bought) AS orders, count(DISTINCT unit_key) FILTER (WHERE bought) AS buyers,
  count(*) FILTER (WHERE out_of_range) AS out_of_range,
  greatest(-9000000000000000000, least(9000000000000000000, coalesce(sum(items_total) FILTER (WHERE NOT out_of_range AND NOT is_void), 0)))::bigint AS items_total,
  greatest(-9000000000000000000, least(9000000000000000000, coalesce(sum(discounts) FILTER (WHERE NOT out_of_range AND NOT is_void), 0)))::bigint AS discounts,
  greatest(-9000000000000000000, least(9000000000000000000, coalesce(sum(items_total::numeric - discounts) FILTER (WHERE NOT out_of_range AND NOT is_void), 0)))::bigint AS sales
FROM (
  SELECT treatment, unit_key, width_bucket(placed_at, $4::timestamptz[]) AS period, currency, items_total, coalesce(discounts, 0) AS discounts,
    out_of_range, is_void, NOT out_of_range AND stands AND NOT is_void AS bought
  FROM (
    SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
      bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
            OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
    FROM (
      SELECT *, CASE WHEN first_at <= earliest + $5::interval THEN first_at
        ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
        items_total >= 0 AND 1 = row_number() OVER (
          PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
        ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
          occurred_at >= latest - $5::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
                OR items_total > 0 AND occurred_at + $6::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $7::interval) IS TRUE AS superseded,
              sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
              sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
            FROM (SELECT *, late AS is_late FROM (
                SELECT $1::integer AS treatment, e.unit_key AS unit_key, '-infinity'::timestamptz AS since, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range, false AS late,
                  e.type, e.occurred_at, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                  e.items_total, e.discounts, e.currency, e.order_id, e.sender
                FROM event e
                WHERE e.unit_key NOT IN (SELECT unit_key FROM exclusion)
                  AND e.type = 'purchase' AND (e.order_id IS NOT NULL OR e.occurred_at >= $2::timestamptz AND e.occurred_at < $3::timestamptz)) dated) sent
            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
          ) marked) seen
        WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
      ) timed) ranked
    WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
  ) purchase
  WHERE placed_at >= since AND placed_at >= $8::timestamptz AND placed_at < $9::timestamptz AND (stands OR comes_off) AND NOT (is_late OR false)
) counted
GROUP BY GROUPING SETS ((treatment, period, currency), (treatment, period));

-- $2 = 5m0s, $4 = -1m0s
WITH refund AS MATERIALIZED (
  SELECT e.order_id, coalesce(m.person, e.unit_key) AS person, e.items_total < 0 AS is_refund, (
    SELECT min(own.occurred_at) FROM event own
    WHERE own.unit_key = e.unit_key AND own.order_id = e.order_id AND own.type = 'purchase' AND own.items_total > 0) AS placed_at
  FROM event e TABLESAMPLE SYSTEM (least(100, 100.0 * 20000 * 8192 / greatest(1, (SELECT sum(heap_bytes)::bigint FROM event_partition)))) REPEATABLE (1) LEFT JOIN alias m ON m.unit_key = e.unit_key
  WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND coalesce(e.sender, 1) = 1 AND e.occurred_at >= $3::timestamptz AND NOT (false) AND e.items_total <= 0
)
SELECT count(*) AS orders FROM (
  SELECT total.order_id FROM (
    SELECT * FROM (
      SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.order_id, e.items_total
      FROM event e JOIN (
        SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
          greatest(a.exposed_at, a.assigned_at) AS exposed
        FROM (SELECT *, unit_key AS id FROM (
            SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
              '2026-01-01T00:00:00Z'::timestamptz AS assigned_at, '2026-01-01T00:00:00Z'::timestamptz AS exposed_at
            FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
            WHERE e.type = 'purchase' AND (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-01-30T00:00:00Z'::timestamptz)
              AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-01-30T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-01-30T00:00:00Z'::timestamptz AND $1::integer IS NOT NULL
            GROUP BY 1) s) a
        WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
      WHERE e.type = 'purchase') seen
    WHERE EXISTS (SELECT 1 FROM refund) AND (order_id IN (SELECT order_id FROM refund)) IS TRUE AND NOT late AND occurred_at >= exposed + $4::interval
  ) total FULL JOIN refund ON refund.order_id = total.order_id
  GROUP BY total.order_id
    HAVING count(DISTINCT total.unit_key) FILTER (WHERE total.items_total > 0) = 1 AND (
      bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND is_refund AND refund.placed_at IS NULL)
      OR bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND is_refund AND refund.placed_at BETWEEN total.occurred_at - $2::interval AND total.occurred_at + $2::interval) AND min(total.items_total) >= 0
      OR bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND NOT is_refund AND refund.placed_at IS NULL) AND NOT bool_or(total.items_total = 0))
) refunded;

SELECT count(*) AS units FROM (
  SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
    '2026-01-01T00:00:00Z'::timestamptz AS assigned_at, '2026-01-01T00:00:00Z'::timestamptz AS exposed_at
  FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
  WHERE e.type = 'purchase' AND (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-01-30T00:00:00Z'::timestamptz)
    AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-01-30T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-01-30T00:00:00Z'::timestamptz AND $1::integer IS NOT NULL
  GROUP BY 1) a;

-- $2 = -1m0s, $3 = 999.999ms, $4 = 999.999ms, $6 = 5m0s, $7 = 5m0s, $8 = 999.999ms, $9 = 5m0s, $10 = -1m0s
WITH counted AS MATERIALIZED (
  SELECT * FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
      e.items_total, e.discounts, e.currency, e.order_id, e.sender
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT *, unit_key AS id FROM (
          SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
            '2026-01-01T00:00:00Z'::timestamptz AS assigned_at, '2026-01-01T00:00:00Z'::timestamptz AS exposed_at
          FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
          WHERE e.type = 'purchase' AND (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-01-30T00:00:00Z'::timestamptz)
            AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-01-30T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-01-30T00:00:00Z'::timestamptz AND $1::integer IS NOT NULL
          GROUP BY 1) s) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
    WHERE e.type = 'purchase') seen
  WHERE NOT late AND occurred_at >= exposed + $2::interval
)
SELECT DISTINCT problem FROM (
  SELECT CASE
    WHEN bool_or(false) THEN 'late_states'
    WHEN count(valid_from) = 0 AND count(DISTINCT items_total) FILTER (WHERE items_total > 0) > 1 AND max(occurred_at) FILTER (WHERE items_total > 0) <= min(occurred_at) FILTER (WHERE items_total > 0) + $3::interval AND max(sequence_at) FILTER (WHERE items_total > 0) <= min(sequence_at) FILTER (WHERE items_total > 0) + $4::interval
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
      WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND coalesce(e.sender, 1) = 1 AND e.occurred_at >= $5::timestamptz AND NOT (false) AND e.items_total > 0 AND (e.order_id IN (SELECT order_id FROM counted)) IS TRUE
      GROUP BY 1, 2
    ) named
  ) other ON other.order_id = total.order_id AND other.persons <= 2 AND other.person <> total.unit_key
  GROUP BY total.order_id, total.unit_key
    HAVING count(DISTINCT other.person) = 1 AND min(other.first_at) >= min(total.occurred_at) - $6::interval
    AND NOT (bool_or(total.items_total = other.lowest) AND bool_or(total.items_total = other.highest))
  UNION ALL
  SELECT 'zero_totals' AS problem
  FROM (
    SELECT *, CASE WHEN is_late OR false THEN 'after' WHEN out_of_range THEN 'out of range'
      WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $10::interval THEN 'before'
      WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
      stands AND is_void AS cancelled
    FROM (
      SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
        bool_or(stands AND (items_total = 0 AND (purchases > 1 OR (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OR refunds < 0 AND (refunds + items_total <= 0
              OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0)))) OVER whole IS TRUE AS is_void
      FROM (
        SELECT *, CASE WHEN first_at <= earliest + $7::interval THEN first_at
          ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
          items_total >= 0 AND 1 = row_number() OVER (
            PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late
          ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
            occurred_at >= latest - $7::interval DESC, sequence_at DESC, occurred_at DESC, id) AS stands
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
              FROM (SELECT *, late AS is_late FROM (SELECT *, false AS out_of_range FROM (
                    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                      e.items_total, e.discounts, e.currency, e.order_id, e.sender, e.value, e.value::text::numeric AS digits, 0 AS scale
                    FROM event e JOIN (
                      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                        greatest(a.exposed_at, a.assigned_at) AS exposed
                      FROM (SELECT *, unit_key AS id FROM (
                          SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
                            '2026-01-01T00:00:00Z'::timestamptz AS assigned_at, '2026-01-01T00:00:00Z'::timestamptz AS exposed_at
                          FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
                          WHERE e.type = 'purchase' AND (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-01-30T00:00:00Z'::timestamptz)
                            AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-01-30T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-01-30T00:00:00Z'::timestamptz AND $1::integer IS NOT NULL
                          GROUP BY 1) s) a
                      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
                    WHERE e.type = 'purchase') e) dated) sent
              WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
            ) marked) seen
          WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
        ) timed) ranked
      WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) judged
  WHERE fate = 'counts' AND stands AND NOT cancelled
    HAVING count(*) FILTER (WHERE items_total = 0 AND order_id IS NOT NULL) BETWEEN 1 AND count(*) FILTER (WHERE items_total > 0)
) examined WHERE problem IS NOT NULL ORDER BY 1;

SELECT (SELECT sum(heap_bytes)::bigint FROM event_partition), pg_relation_size('exposure');

-- $5 = infinity, $6 = 5m0s
WITH unit_sample AS MATERIALIZED (
  SELECT DISTINCT coalesce(m.person, x.unit_key) AS person
  FROM (SELECT key AS unit_key FROM (SELECT key FROM unit) grouped WHERE $1::integer IS NOT NULL ORDER BY key LIMIT 1000) x
  LEFT JOIN LATERAL (SELECT person FROM alias WHERE unit_key = x.unit_key OFFSET 0) m ON true
), sample AS MATERIALIZED (
  SELECT person, ids, e.* FROM unit_sample
  CROSS JOIN LATERAL (SELECT ARRAY(SELECT unit_key FROM alias WHERE person = unit_sample.person UNION SELECT unit_sample.person) AS ids OFFSET 0) merged
  CROSS JOIN LATERAL unnest(ids) AS own (key)
  CROSS JOIN LATERAL (
    SELECT * FROM event WHERE unit_key = own.key AND occurred_at BETWEEN $3 AND $4 AND btrim(type, '()') = ANY ($2) AND received_at <= $5
      AND (valid_from > $4) IS NOT TRUE AND (isfinite(received_at) AND isfinite(created_at) AND isfinite(valid_from)) IS NOT FALSE
    ORDER BY occurred_at DESC LIMIT 100
  ) e
)
SELECT (SELECT count(*) FROM unit_sample) AS units, person, unit_key, type, occurred_at, value, coalesce(items_total, 0) AS items_total,
  coalesce(discounts, 0) AS discounts, coalesce(currency::text, '') AS currency, coalesce(order_id, '') AS order_id,
  coalesce(properties ->> 'item', '') AS item, received_at, created_at, valid_from, (created_at IS NULL AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) AS is_file_row, (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AS is_version,
  is_from_sql IS TRUE AS is_from_sql,
  id::text IN (SELECT properties ->> 'repeats_event' FROM sample WHERE properties ->> 'repeats_event' IS NOT NULL) AS has_skipped_row,
  (items_total > 0) IS TRUE AND order_id IS NOT NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND EXISTS (
  SELECT FROM event e
  WHERE e.order_id = sample.order_id AND (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL) AND e.type = 'purchase' AND e.unit_key <> ALL (ids) AND e.received_at <= $5
    AND ((substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) OR (created_at IS NULL AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) AND e.items_total > 0)
    AND e.occurred_at BETWEEN sample.occurred_at - $6::interval AND sample.occurred_at + $6::interval
    AND (SELECT type FROM unit WHERE key = e.unit_key) = (SELECT type FROM unit WHERE key = sample.unit_key)
    OFFSET 0) AS has_other_buyer
FROM sample
WHERE type = ANY ($2) AND (order_id IS NULL OR coalesce(sender, 1) = 1)
ORDER BY occurred_at, id;

-- $2 = -24h0m0s, $3 = 1µs, $4 = -24h0m0s, $5 = -24h0m0s, $6 = -2160h0m0s, $7 = -2160h0m0s, $8 = -24h0m0s
SELECT count(*) AS orders FROM (
  SELECT order_id FROM (
    SELECT unit_key, order_id, is_rebuilt, valid_from IS NOT NULL AND received_at > exposed
      AND (is_rebuilt OR coalesce(created_at, received_at) > exposed + $2::interval) AS is_unknown
    FROM (
      SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, coalesce(e.valid_from, e.occurred_at) > exposed + $5::interval AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.order_id, e.items_total, e.valid_from, e.created_at, e.received_at,
        (e.created_at + $3::interval = e.valid_from) IS TRUE AS is_rebuilt
      FROM event e JOIN (
        SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
          greatest(a.exposed_at, a.assigned_at) AS exposed
        FROM (SELECT *, unit_key AS id FROM (
            SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
            FROM assignment a
            LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1) s) a
        WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1)) a ON a.id = e.unit_key
      WHERE (e.type = 'purchase' OR e.type = '(moved purchase)' AND (e.valid_until > exposed + $4::interval)) AND e.occurred_at >= a.exposed + $6::interval) purchase
    WHERE NOT late AND items_total >= 0 AND occurred_at >= exposed + $7::interval AND occurred_at < exposed + $8::interval) totals
  GROUP BY unit_key, order_id HAVING bool_and(is_unknown) OR bool_or(is_unknown AND NOT is_rebuilt)
) unknown_orders;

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
        NULL::integer AS out_of_range,
        sum(CASE WHEN fate = 'counts' THEN events END) AS volume,
        sum(CASE WHEN fate = 'counts' AND unsigned THEN events END) AS unsigned
      FROM (
        SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
          0 AS period, unsigned, 1 AS events, (0::numeric IS NOT NULL)::integer AS valued,
          CASE WHEN is_void THEN 0 ELSE 0::numeric END AS value, abs(CASE WHEN is_void THEN 0 ELSE 0::numeric END) AS magnitude, scale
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
            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) a WHERE true) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = 5m0s, $3 = 999.999ms, $4 = 5m0s, $5 = 1ms, $6 = 999.999ms, $7 = 5m0s, $8 = -336h0m0s, $9 = -1m0s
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
            WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < exposed + $8::interval THEN 'before' WHEN placed_at >= exposed + $9::interval THEN 'outside'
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
                        OR items_total > 0 AND occurred_at + $6::interval < max(greatest(valid_from, sequence_at)) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole AND is_unstamped AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)
                        OR items_total > 0 AND valid_from IS NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND sequence_at <= max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole + $7::interval) IS TRUE AS superseded,
                      sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
                      sequence_at = coalesce(max(sequence_at) FILTER (WHERE (valid_from IS NOT NULL AND items_total >= 0 AND coalesce(sender, 1) = 1)) OVER whole,
                        min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
                    FROM (
                      SELECT *, (late OR sequence_at > exposed AND valid_from IS NULL AND CASE WHEN items_total >= 0 THEN (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $3::interval PRECEDING AND $4::interval FOLLOWING) OR is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE AND NOT (is_unstamped AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL))) OVER (alike ORDER BY occurred_at RANGE $4::interval PRECEDING)) IS TRUE AND sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $5::interval
                          ELSE (NOT is_unstamped OR (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)) AND min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER (alike ORDER BY occurred_at RANGE BETWEEN $3::interval PRECEDING AND $4::interval FOLLOWING) IS NOT NULL AND (sequence_at > min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike + $5::interval OR sequence_at < min(sequence_at) FILTER (WHERE items_total >= 0 AND (NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from) IS NOT TRUE) OVER alike - $5::interval) END) IS TRUE AS is_late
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
            WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) a WHERE true) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $5 = infinity, $6 = 5m0s
WITH unit_sample AS MATERIALIZED (
  SELECT DISTINCT coalesce(m.person, x.unit_key) AS person
  FROM (SELECT unit_key FROM exposure WHERE run_id = $1 ORDER BY unit_key LIMIT 1000) x
  LEFT JOIN LATERAL (SELECT person FROM alias WHERE unit_key = x.unit_key OFFSET 0) m ON true
), sample AS MATERIALIZED (
  SELECT person, ids, e.* FROM unit_sample
  CROSS JOIN LATERAL (SELECT ARRAY(SELECT unit_key FROM alias WHERE person = unit_sample.person UNION SELECT unit_sample.person) AS ids OFFSET 0) merged
  CROSS JOIN LATERAL unnest(ids) AS own (key)
  CROSS JOIN LATERAL (
    SELECT * FROM event WHERE unit_key = own.key AND occurred_at BETWEEN $3 AND $4 AND btrim(type, '()') = ANY ($2) AND received_at <= $5
      AND (valid_from > $4) IS NOT TRUE AND (isfinite(received_at) AND isfinite(created_at) AND isfinite(valid_from)) IS NOT FALSE
    ORDER BY occurred_at DESC LIMIT 100
  ) e
)
SELECT (SELECT count(*) FROM unit_sample) AS units, person, unit_key, type, occurred_at, value, coalesce(items_total, 0) AS items_total,
  coalesce(discounts, 0) AS discounts, coalesce(currency::text, '') AS currency, coalesce(order_id, '') AS order_id,
  coalesce(properties ->> 'item', '') AS item, received_at, created_at, valid_from, (created_at IS NULL AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) AS is_file_row, (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) AS is_version,
  is_from_sql IS TRUE AS is_from_sql,
  id::text IN (SELECT properties ->> 'repeats_event' FROM sample WHERE properties ->> 'repeats_event' IS NOT NULL) AS has_skipped_row,
  (items_total > 0) IS TRUE AND order_id IS NOT NULL AND (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND EXISTS (
  SELECT FROM event e
  WHERE e.order_id = sample.order_id AND (get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL) AND e.type = 'purchase' AND e.unit_key <> ALL (ids) AND e.received_at <= $5
    AND ((substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL) OR (created_at IS NULL AND NOT (substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL) AND NOT (substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)) AND e.items_total > 0)
    AND e.occurred_at BETWEEN sample.occurred_at - $6::interval AND sample.occurred_at + $6::interval
    AND (SELECT type FROM unit WHERE key = e.unit_key) = (SELECT type FROM unit WHERE key = sample.unit_key)
    OFFSET 0) AS has_other_buyer
FROM sample
WHERE type = ANY ($2) AND (order_id IS NULL OR coalesce(sender, 1) = 1)
ORDER BY occurred_at, id;
