// Package columnar keeps a node's columnar copy of the experiment data, and supervises the report engine that holds the copy.
// The copy is a cache: whenever it is in doubt, it is deleted and built again.
//
//	event, assignment, exposure, … ── triggers ──► change_log: the keys of the changed rows, by transaction
//	  │ backfill.go: by block range                  │ changes.go: the transactions that the last snapshot did not see
//	  ▼                                              ▼
//	  └──────────► step.go: one DuckDB transaction with the rows and the copy's position ◄──► columnar_copy (position.go)
//
// A report runs one step in its own PostgreSQL snapshot, so the copy that it reads equals that snapshot exactly.
// docs/internals/decisions/report-engine.md gives the reasons for the design.
package columnar
