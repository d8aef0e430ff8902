# Computed columns, as CEL expressions. Cells are strings: convert them with number(…) or time(…).
columns:
  loyal: number(orders) >= 10

to:
  attributes: # for targeting rules such as plan == "gold", and for xpd report --by plan
    unit: customer
    values: # text, number or bool. An empty cell deletes the attribute
      plan: text
      orders: number
      loyal: bool

test:
  rows: 3
  rejects: 1
  checks:
    - query: SELECT id FROM unit JOIN unit_attribute ON unit_key = key WHERE attributes @> '{"loyal":true}'
      gives: [[c1]]
