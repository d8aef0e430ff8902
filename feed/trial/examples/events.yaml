# Computed columns, as CEL expressions. Cells are strings: convert them with number(…) or time(…).
columns:
  total: number(quantity) * number(row["unit price"])
where: status != "test"

to:
  events:
    unit: customer
    occurred_at: ordered_at
    items_total: total # makes the events purchases; for other events, set a type, such as "type: login"
    amounts: major # 20 means 20 euros; with minor, 20 means 20 cents
    currency: EUR
    order: order
    sum_lines: true # adds up the lines of an order into one purchase
    properties: [country]

# SQL that runs after all new files are loaded. It can read xpd's tables, and can write only in the schema feeds.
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
