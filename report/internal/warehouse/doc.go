// Package warehouse computes the counts and exact sums of a report in ClickHouse. It reads the sink at the export offset of
// the PostgreSQL transaction that serves the rest of the report. The queries are the ClickHouse equivalents of those in
// package eventsql, and simulation/warehouse verifies that both give the same results.
//
//	assignments, exposures, conflicts, sign_ins, exclusions      events
//	  ▼ members.go                                                 ▼ events.go
//	xpd_members, xpd_exposed: a row for each ID ──────────────► deduplicated events of exposed units
//	                                                               ▼ orders.go, for purchases
//	                                                             xpd_orders
//	                                                               ▼ sums.go
//	                                      a histogram of the per-unit totals
//	                                                               ▼ histogram.go, in Go
//	                                      caps, sums and squares, which overflow ClickHouse 18.16's integers
//
// In a sharded cluster, the shards filter their events and join them with xpd_exposed, and the first server does the rest.
// ClickHouse sends all temporary tables of a session to the shards with every distributed query, whether or not the query
// uses them. A report therefore creates its large tables as late as possible, and drops them as early as possible.
//
// The intermediate tables are temporary. In ClickHouse, an alias replaces its name throughout its SELECT, so no alias
// may have the name of a column that the SELECT reads. Times are in microseconds.
package warehouse
