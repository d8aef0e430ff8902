SELECT id::text, type, occurred_at, value, items_total, discounts, coalesce(currency::text, '') AS currency,
  coalesce(order_id, '') AS order_id, coalesce(($3::text[])[sender], '') AS sender
FROM event
WHERE type NOT LIKE '(%' AND $1::text IN ('', type) AND $2::text IN ('', currency::text)
  AND ((greatest(items_total, discounts, 0) > 100000000000000 OR least(items_total, discounts, 0) < -100000000000000) OR (abs(coalesce(value, 0)) > 1e+19))
ORDER BY occurred_at, id
  LIMIT $4::bigint;
