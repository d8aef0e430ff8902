SELECT treatment, period, count(*) AS units, sum(sessions)::bigint AS sessions, sum(events)::bigint AS events
FROM (
  SELECT treatment, unit_key, width_bucket(occurred_at, $6::timestamptz[]) AS period,
    count(*) FILTER (WHERE type = 'session') AS sessions,
    count(*) FILTER (WHERE type = $7::text) AS events
  FROM (
    SELECT treatment, unit_key, since, type, occurred_at FROM (
      SELECT $1::integer AS treatment, coalesce(m.person, e.unit_key) AS unit_key, '-infinity'::timestamptz AS since, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range, false AS late,
        e.type, e.occurred_at, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
        e.items_total, e.discounts, e.currency, e.order_id, e.sender
      FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
      WHERE coalesce(m.person, e.unit_key) NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key))
        AND (e.type NOT LIKE '(%' OR e.type = 'purchase') AND NOT (e.valid_from IS NOT NULL AND e.items_total >= 0) AND e.occurred_at >= $2::timestamptz AND e.occurred_at < $3::timestamptz) plain
    UNION ALL
    SELECT treatment, unit_key, since, type, occurred_at FROM (
      SELECT *, row_number() OVER (PARTITION BY unit_key, order_id ORDER BY sequence_at DESC, occurred_at DESC, id) AS age
      FROM (
        SELECT $1::integer AS treatment, coalesce(m.person, e.unit_key) AS unit_key, '-infinity'::timestamptz AS since, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range, false AS late,
          e.type, e.occurred_at, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
          e.items_total, e.discounts, e.currency, e.order_id, e.sender
        FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
        WHERE coalesce(m.person, e.unit_key) NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND e.type = 'purchase' AND (e.valid_from IS NOT NULL AND e.items_total >= 0)) versions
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
                SELECT $1::integer AS treatment, coalesce(m.person, e.unit_key) AS unit_key, '-infinity'::timestamptz AS since, (greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) AS out_of_range, false AS late,
                  e.type, e.occurred_at, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
                  e.items_total, e.discounts, e.currency, e.order_id, e.sender
                FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
                WHERE coalesce(m.person, e.unit_key) NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key))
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
        FROM (SELECT p.*, coalesce(m.unit_key, p.unit_key) AS id FROM (
            SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
              '2026-01-01T00:00:00Z'::timestamptz AS assigned_at, '2026-01-01T00:00:00Z'::timestamptz AS exposed_at
            FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
            WHERE e.type = 'purchase' AND (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-01-30T00:00:00Z'::timestamptz)
              AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-01-30T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-01-30T00:00:00Z'::timestamptz AND $1::integer IS NOT NULL
            GROUP BY 1) p LEFT JOIN alias m ON m.person = p.unit_key) a
        WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
      WHERE e.type = 'purchase') seen
    WHERE EXISTS (SELECT 1 FROM refund) AND (order_id IN (SELECT order_id FROM refund)) IS TRUE AND NOT late AND occurred_at >= exposed + $4::interval
  ) total FULL JOIN refund ON refund.order_id = total.order_id
  GROUP BY total.order_id
    HAVING count(DISTINCT total.unit_key) FILTER (WHERE total.items_total > 0) = 1 AND (
      bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND is_refund AND refund.placed_at IS NULL)
      OR bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND is_refund AND refund.placed_at BETWEEN total.occurred_at - $2::interval AND total.occurred_at + $2::interval) AND min(total.items_total) >= 0
      OR bool_or(total.items_total > 0 AND refund.person <> total.unit_key AND NOT is_refund AND refund.placed_at IS NULL) AND NOT bool_or(total.items_total = 0))
) refunded;

-- $2 = -1m0s, $3 = 999.999ms, $4 = 999.999ms, $6 = 5m0s, $7 = 5m0s, $8 = 999.999ms, $9 = 5m0s, $10 = -1m0s
WITH counted AS MATERIALIZED (
  SELECT * FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
      e.items_total, e.discounts, e.currency, e.order_id, e.sender
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (SELECT p.*, coalesce(m.unit_key, p.unit_key) AS id FROM (
          SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
            '2026-01-01T00:00:00Z'::timestamptz AS assigned_at, '2026-01-01T00:00:00Z'::timestamptz AS exposed_at
          FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
          WHERE e.type = 'purchase' AND (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-01-30T00:00:00Z'::timestamptz)
            AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-01-30T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-01-30T00:00:00Z'::timestamptz AND $1::integer IS NOT NULL
          GROUP BY 1) p LEFT JOIN alias m ON m.person = p.unit_key) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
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
                      FROM (SELECT p.*, coalesce(m.unit_key, p.unit_key) AS id FROM (
                          SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
                            '2026-01-01T00:00:00Z'::timestamptz AS assigned_at, '2026-01-01T00:00:00Z'::timestamptz AS exposed_at
                          FROM event e LEFT JOIN alias m ON m.unit_key = e.unit_key
                          WHERE e.type = 'purchase' AND (e.type NOT LIKE '(%' OR e.type = '(moved purchase)' AND e.valid_until >= '2026-01-30T00:00:00Z'::timestamptz)
                            AND e.occurred_at >= '2026-01-01T00:00:00Z'::timestamptz AND e.occurred_at < '2026-01-30T00:00:00Z'::timestamptz AND coalesce(e.valid_from, e.occurred_at) < '2026-01-30T00:00:00Z'::timestamptz AND $1::integer IS NOT NULL
                          GROUP BY 1) p LEFT JOIN alias m ON m.person = p.unit_key) a
                      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
                    WHERE e.type = 'purchase') e) dated) sent
              WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)
            ) marked) seen
          WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late), same_currency AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late, currency)
        ) timed) ranked
      WINDOW whole AS (PARTITION BY unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END, is_late)) purchase) judged
  WHERE fate = 'counts' AND stands AND NOT cancelled
    HAVING count(*) FILTER (WHERE items_total = 0 AND order_id IS NOT NULL) BETWEEN 1 AND count(*) FILTER (WHERE items_total > 0)
) examined WHERE problem IS NOT NULL ORDER BY 1;

SELECT width_bucket(came, $2::timestamptz[]) AS period, treatment, version,
  count(*) FILTER (WHERE NOT is_exposure) AS assigned, count(*) FILTER (WHERE is_exposure) AS exposed
FROM (
  SELECT *, CASE WHEN is_exposure THEN exposed_at ELSE assigned_at END AS came
  FROM (SELECT *, NOT excluded AND ($3::boolean OR NOT conflicting) AS counts FROM (
      SELECT a.treatment, a.version, a.assigned_at, CASE WHEN a.exposed_at IS NOT NULL THEN greatest(a.exposed_at, a.assigned_at) END AS exposed_at,
        a.unit_key IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AS excluded,
        a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AS conflicting, 0 AS segment
      FROM (SELECT * FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s UNION ALL SELECT * FROM (
          SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
          FROM (
            SELECT m.person, a.assigned_at,
              first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
              CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
            FROM alias m
            JOIN assignment a ON a.unit_key = m.unit_key
            LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1
            WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
          ) merged
          GROUP BY person, treatment, version) p) a
      WHERE true) found) member, (VALUES (false), (true)) kind (is_exposure)
) unit
WHERE counts AND (NOT is_exposure OR exposed_at <= coalesce($4::timestamptz, 'infinity'))
GROUP BY 1, 2, 3;

SELECT treatment, version, segment,
  count(*) FILTER (WHERE counts) AS assigned,
  count(*) FILTER (WHERE counts AND exposed_at <= coalesce($2::timestamptz, 'infinity')) AS exposed,
  count(*) FILTER (WHERE counts AND exposed_at > $2::timestamptz) AS late,
  count(*) FILTER (WHERE NOT counts AND NOT excluded) AS conflicting,
  count(*) FILTER (WHERE excluded) AS excluded
FROM (SELECT *, NOT excluded AND ($3::boolean OR NOT conflicting) AS counts FROM (
    SELECT a.treatment, a.version, a.assigned_at, CASE WHEN a.exposed_at IS NOT NULL THEN greatest(a.exposed_at, a.assigned_at) END AS exposed_at,
      a.unit_key IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AS excluded,
      a.unit_key IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key)) AS conflicting, 0 AS segment
    FROM (SELECT * FROM (
        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
        FROM assignment a
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s UNION ALL SELECT * FROM (
        SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
        FROM (
          SELECT m.person, a.assigned_at,
            first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
            CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
          FROM alias m
          JOIN assignment a ON a.unit_key = m.unit_key
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1
          WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
        ) merged
        GROUP BY person, treatment, version) p) a
    WHERE true) found) unit
GROUP BY 1, 2, 3
ORDER BY 1, 2, 3;

-- $2 = visit, $3 = -2160h0m0s, $5 = -2160h0m0s, $6 = -24h0m0s, $7 = -336h0m0s
SELECT treatment AS cell, 0 AS period, concat_ws(',', sum(z0), sum(z1), sum(z2), sum(z3), sum(z4), sum(z5), sum(z0 * z0), sum(z0 * z1), sum(z0 * z2), sum(z0 * z3), sum(z0 * z4), sum(z0 * z5), sum(z1 * z1), sum(z1 * z2), sum(z1 * z3), sum(z1 * z4), sum(z1 * z5), sum(z2 * z2), sum(z2 * z3), sum(z2 * z4), sum(z2 * z5), sum(z3 * z3), sum(z3 * z4), sum(z3 * z5), sum(z4 * z4), sum(z4 * z5), sum(z5 * z5)) AS moments
FROM (SELECT unit_key, treatment, exposed, least(recent, 2000000000)::bigint AS z0, least(events, 1)::bigint AS z1, least(events, 2000000000)::bigint AS z2, floor(sqrt(least(events, 2000000000) * 10000))::bigint AS z3, least(greatest(amount, -2000000000), 2000000000)::bigint AS z4, floor(sqrt(greatest(least(greatest(amount, -2000000000), 2000000000), 0) * 100))::bigint AS z5 FROM (
    SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
      count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + $7::interval) AS recent
    FROM (
      SELECT unit_key, treatment, exposed, occurred_at, true AS is_counted, floor(least(greatest(coalesce(value, 0), -20000000), 20000000) * 100)::bigint AS amount
      FROM (
        SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $5::interval THEN 'outside' WHEN occurred_at >= exposed + $6::interval THEN 'outside' ELSE 'counts' END AS timing,
          (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
        FROM (
          SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
          FROM event e JOIN (
            SELECT DISTINCT coalesce(x.reported_key, listed.id) AS id, listed.unit_key, listed.treatment, listed.exposed
            FROM (
              SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                greatest(a.exposed_at, a.assigned_at) AS exposed
              FROM (
                SELECT *, unit_key AS id FROM (
                  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                  FROM assignment a
                  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
                UNION ALL
                SELECT p.*, m.unit_key FROM (
                  SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
                  FROM (
                    SELECT m.person, a.assigned_at,
                      first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
                      CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
                    FROM alias m
                    JOIN assignment a ON a.unit_key = m.unit_key
                    LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                    WHERE a.run_id = $1
                    WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
                  ) merged
                  GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
              ) a
              WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) listed
            JOIN assignment a ON a.unit_key = listed.id AND a.run_id = $1
            JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE greatest(x.exposed_at, a.assigned_at) <= listed.exposed) a ON a.id = e.unit_key
          WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $4::jsonb)) seen) timed WHERE timing = 'counts') earlier
    GROUP BY unit_key, treatment, exposed) totals) history
WHERE true
GROUP BY 1, 2;

-- $2 = visit, $3 = -336h0m0s, $5 = -1m0s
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
        NULL::integer AS corrected,
        NULL::integer AS cancelled,
        NULL::integer AS without_order,
        NULL::integer AS out_of_range,
        sum(CASE WHEN fate = 'counts' THEN events END) AS volume,
        sum(CASE WHEN fate = 'counts' AND unsigned THEN events END) AS unsigned
      FROM (
        SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, period, unsigned,
          events, events AS valued, events AS value, events AS magnitude, scale
        FROM (SELECT *, timing AS fate FROM (
            SELECT unit_key, treatment, timing, too_large, unsigned, period, scale,
              count(*)::integer AS events, count(value)::integer AS valued, sum(digits) AS digits, sum(abs(digits)) AS magnitude
            FROM (
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $5::interval THEN 'before' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
              FROM (
                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                FROM event e JOIN (
                  SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                    greatest(a.exposed_at, a.assigned_at) AS exposed
                  FROM (
                    SELECT *, unit_key AS id FROM (
                      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                      FROM assignment a
                      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                      WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
                    UNION ALL
                    SELECT p.*, m.unit_key FROM (
                      SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
                      FROM (
                        SELECT m.person, a.assigned_at,
                          first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
                          CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
                        FROM alias m
                        JOIN assignment a ON a.unit_key = m.unit_key
                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                        WHERE a.run_id = $1
                        WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
                      ) merged
                      GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
                  ) a
                  WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $4::jsonb)) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

-- $2 = visit, $3 = -336h0m0s, $5 = -336h0m0s, $6 = -1m0s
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
        NULL::integer AS corrected,
        NULL::integer AS cancelled,
        NULL::integer AS without_order,
        NULL::integer AS out_of_range,
        sum(CASE WHEN fate = 'counts' THEN events END) AS volume,
        sum(CASE WHEN fate = 'counts' AND unsigned THEN events END) AS unsigned
      FROM (
        SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, period, unsigned,
          events, events AS valued, events AS value, events AS magnitude, scale
        FROM (SELECT *, timing AS fate FROM (
            SELECT unit_key, treatment, timing, too_large, unsigned, period, scale,
              count(*)::integer AS events, count(value)::integer AS valued, sum(digits) AS digits, sum(abs(digits)) AS magnitude
            FROM (
              SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < exposed + $5::interval THEN 'before' WHEN occurred_at >= exposed + $6::interval THEN 'outside' ELSE 'counts' END AS timing,
                (abs(coalesce(value, 0)) > 1e+19) AS too_large, 0 AS period
              FROM (
                SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.value, e.value::text::numeric AS digits, 0 AS scale
                FROM event e JOIN (
                  SELECT DISTINCT coalesce(x.reported_key, listed.id) AS id, listed.unit_key, listed.treatment, listed.exposed
                  FROM (
                    SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
                      greatest(a.exposed_at, a.assigned_at) AS exposed
                    FROM (
                      SELECT *, unit_key AS id FROM (
                        SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
                        FROM assignment a
                        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                        WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
                      UNION ALL
                      SELECT p.*, m.unit_key FROM (
                        SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
                        FROM (
                          SELECT m.person, a.assigned_at,
                            first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
                            CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
                          FROM alias m
                          JOIN assignment a ON a.unit_key = m.unit_key
                          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                          WHERE a.run_id = $1
                          WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
                        ) merged
                        GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
                    ) a
                    WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) listed
                  JOIN assignment a ON a.unit_key = listed.id AND a.run_id = $1
                  JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
                  WHERE greatest(x.exposed_at, a.assigned_at) <= listed.exposed) a ON a.id = e.unit_key
                WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval AND NOT (e.sender IS NOT DISTINCT FROM 3) AND (e.properties IS NOT NULL AND e.properties @> $4::jsonb)) seen) timed
            GROUP BY unit_key, treatment, timing, too_large, unsigned, period, scale) grouped) judged) act
      WHERE period IS NOT NULL
      GROUP BY unit_key, treatment, period, currency) unit) unit
) unit
GROUP BY period, treatment, currency, is_capped;

SELECT min(greatest(a.exposed_at, a.assigned_at)) AS earliest FROM (SELECT * FROM (
    SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
    FROM assignment a
    LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
    WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s UNION ALL SELECT * FROM (
    SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
    FROM (
      SELECT m.person, a.assigned_at,
        first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
        CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
      FROM alias m
      JOIN assignment a ON a.unit_key = m.unit_key
      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE a.run_id = $1
      WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
    ) merged
    GROUP BY person, treatment, version) p) a WHERE a.exposed_at IS NOT NULL AND greatest(a.exposed_at, a.assigned_at) > '-infinity' AND greatest(a.exposed_at, a.assigned_at) < 'infinity';

-- $4 = device, $5 = device, $6 = visit, $7 = -336h0m0s, $8 = -1m0s
SELECT count(*) AS texts, count(text) AS known, count(DISTINCT currency) AS currencies, min(CASE WHEN text <> '' AND NOT (nullif(text, '') = ANY ($2::text[])) AND translate(trim(text), 'ABCDEFGHIJKLMNOPQRSTUVWXYZ', 'abcdefghijklmnopqrstuvwxyz') = ANY ($3::text[]) THEN text END) AS example
FROM (SELECT DISTINCT (CASE WHEN e.properties ->> $4::text IS NOT NULL THEN (CASE jsonb_typeof(e.properties -> $5::text) WHEN 'number' THEN trim_scale((e.properties -> $5::text)::numeric)::text
        ELSE e.properties ->> $5::text END) COLLATE "C" END) COLLATE "C" AS text, currency FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned, e.properties, e.value, e.items_total, e.discounts, e.currency
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (
        SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
        UNION ALL
        SELECT p.*, m.unit_key FROM (
          SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
          FROM (
            SELECT m.person, a.assigned_at,
              first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
              CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
            FROM alias m
            JOIN assignment a ON a.unit_key = m.unit_key
            LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1
            WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
          ) merged
          GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
      ) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
    WHERE e.type = $6::text AND e.occurred_at >= a.exposed + $7::interval AND NOT (e.sender IS NOT DISTINCT FROM 3)) e WHERE NOT late AND occurred_at >= exposed + $8::interval) listed;

-- $2 = visit, $3 = -336h0m0s, $4 = -24h0m0s, $5 = -1m0s
SELECT unit.cell, count(*) AS units, count(early.unit_key) AS matching
FROM (SELECT a.unit_key, (a.treatment)::smallint AS cell FROM (SELECT * FROM (
      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
      FROM assignment a
      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s UNION ALL SELECT * FROM (
      SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
      FROM (
        SELECT m.person, a.assigned_at,
          first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
          CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
        FROM alias m
        JOIN assignment a ON a.unit_key = m.unit_key
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1
        WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
      ) merged
      GROUP BY person, treatment, version) p) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) unit
LEFT JOIN (
  SELECT DISTINCT unit_key FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned
    FROM event e JOIN (
      SELECT DISTINCT coalesce(x.reported_key, listed.id) AS id, listed.unit_key, listed.treatment, listed.exposed
      FROM (
        SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
          greatest(a.exposed_at, a.assigned_at) AS exposed
        FROM (
          SELECT *, unit_key AS id FROM (
            SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
            FROM assignment a
            LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
          UNION ALL
          SELECT p.*, m.unit_key FROM (
            SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
            FROM (
              SELECT m.person, a.assigned_at,
                first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
                CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
              FROM alias m
              JOIN assignment a ON a.unit_key = m.unit_key
              LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
              WHERE a.run_id = $1
              WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
            ) merged
            GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
        ) a
        WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) listed
      JOIN assignment a ON a.unit_key = listed.id AND a.run_id = $1
      JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE greatest(x.exposed_at, a.assigned_at) <= listed.exposed) a ON a.id = e.unit_key
    WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval) seen
  WHERE occurred_at >= exposed + $4::interval AND occurred_at < exposed + $5::interval
) early ON early.unit_key = unit.unit_key
GROUP BY 1;

-- $2 = visit, $3 = -336h0m0s, $4 = -1m0s
SELECT unit.cell, active.unit_key IS NOT NULL AS has_event, count(*) AS units, count(m.person) AS matching
FROM (SELECT a.unit_key, (a.treatment)::smallint AS cell FROM (SELECT * FROM (
      SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
      FROM assignment a
      LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
      WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s UNION ALL SELECT * FROM (
      SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
      FROM (
        SELECT m.person, a.assigned_at,
          first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
          CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
        FROM alias m
        JOIN assignment a ON a.unit_key = m.unit_key
        LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
        WHERE a.run_id = $1
        WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
      ) merged
      GROUP BY person, treatment, version) p) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) unit
LEFT JOIN alias m ON m.unit_key = unit.unit_key
LEFT JOIN (
  SELECT DISTINCT unit_key FROM (
    SELECT a.unit_key, a.treatment, a.exposed, e.occurred_at, false AS late, (e.sender IS NOT DISTINCT FROM 3) AS unsigned
    FROM event e JOIN (
      SELECT a.id, a.unit_key, (a.treatment + 32768 * 0)::integer AS treatment,
        greatest(a.exposed_at, a.assigned_at) AS exposed
      FROM (
        SELECT *, unit_key AS id FROM (
          SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
          FROM assignment a
          LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
          WHERE a.run_id = $1 AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)) s
        UNION ALL
        SELECT p.*, m.unit_key FROM (
          SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
          FROM (
            SELECT m.person, a.assigned_at,
              first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
              CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
            FROM alias m
            JOIN assignment a ON a.unit_key = m.unit_key
            LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
            WHERE a.run_id = $1
            WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
          ) merged
          GROUP BY person, treatment, version) p JOIN alias m ON m.person = p.unit_key
      ) a
      WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM (SELECT unit_key FROM exclusion) listed JOIN alias m USING (unit_key)) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1 UNION ALL SELECT m.person FROM (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) listed JOIN alias m USING (unit_key))) a ON a.id = e.unit_key
    WHERE e.type = $2::text AND e.occurred_at >= a.exposed + $3::interval) seen WHERE NOT late AND occurred_at >= exposed + $4::interval
) active ON active.unit_key = unit.unit_key
GROUP BY 1, 2;
