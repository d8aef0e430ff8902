# More columns, by formulas in CEL.
columns:
  reason: row["return reason"].lowerAscii()

to:
  table:
    name: returns # in the schema feeds
    columns: # text, integer, number, bool, date, time or json
      return_id: integer
      returned_at: time
      reason: text
    key: [return_id] # a later row takes the place of an earlier one
    # snapshot: true # the files are the full table, so rows that they no longer have are deleted

# Runs once all new files are loaded. It reads xpd's tables, and writes in the schema feeds.
after: |
  CREATE OR REPLACE VIEW reasons AS SELECT reason, count(*) FROM returns GROUP BY reason

test:
  rows: 3
  rejects: 1
  checks:
    - query: SELECT * FROM reasons ORDER BY reason
      gives: [[broken, 1], [too small, 2]]
