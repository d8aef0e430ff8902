# Computed columns, as CEL expressions.
columns:
  reason: row["return reason"].lowerAscii()

to:
  table:
    name: returns # in the schema feeds
    columns: # text, integer, number, bool, date, time or json
      return_id: integer
      returned_at: time
      reason: text
    key: [return_id] # a row replaces an earlier row with the same key
    # snapshot: true # the files hold the full table, so rows that are missing from the files are deleted

# SQL that runs after all new files are loaded. It can read xpd's tables, and can write only in the schema feeds.
after: |
  CREATE OR REPLACE VIEW reasons AS SELECT reason, count(*) FROM returns GROUP BY reason

test:
  rows: 3
  rejects: 1
  checks:
    - query: SELECT * FROM reasons ORDER BY reason
      gives: [[broken, 1], [too small, 2]]
