// Package eventsql builds the queries that aggregate raw events into the counts and exact sums of a report. The same
// definitions serve PostgreSQL and DuckDB, and dialect.go has the differences.
//
// The query for a metric has four layers, each of which selects from the previous layer:
//
//	exposedEventsSQL      the events of exposed units
//	classifiedEventsSQL   each unit's events by status (the column "fate": counted, too early, corrected, …)
//	unitsSQL              one row for each unit and currency
//	sumsSQL               one row for each treatment and currency
//
// One query covers all segments of a breakdown, or all days. On DuckDB, the metrics of a report also share their intermediate
// results (see Query.shared), so all metrics with the same event filter need one pass over the events.
//
// For a complete example, read report/testdata/sql/metric_sales.sql first.
package eventsql
