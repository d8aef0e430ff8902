# More columns, by formulas in CEL. Cells are text until number(…) or time(…) reads them.
columns:
  total: number(quantity) * number(row["unit price"])
where: status != "test"

to:
  events:
    unit: customer
    occurred_at: ordered_at
    items_total: total # makes them purchases; other events have a type, such as "type: login"
    amounts: major # 20 is twenty euros; minor: twenty cents
    currency: EUR
    order: order
    sum_lines: true # the lines of an order are one purchase
    properties: [country]

# Runs once all new files are loaded. It reads xpd's tables, and writes in the schema feeds.
after: |
  DROP TABLE IF EXISTS sales_by_day;
  CREATE TABLE sales_by_day AS
  SELECT occurred_at::date AS day, sum(items_total) AS cents FROM event WHERE type = 'purchase' GROUP BY 1

test:
  rows: 2
  rejects: 1
  checks:
    - query: SELECT day, cents FROM sales_by_day ORDER BY day
      gives: [[2026-01-30, 4498], [2026-01-31, 1250]]
