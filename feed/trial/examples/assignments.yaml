# Computed columns, as CEL expressions.
columns:
  treatment: variant.lowerAscii()

to:
  assignments:
    experiment: checkout
    unit: customer
    treatment: treatment
    assigned_at: seen_at

test:
  treatments: [old, new]
  rows: 3
  rejects: 1
  checks:
    - query: SELECT count(*) FROM exposure
      gives: [[3]]
