// Package eventsql builds the PostgreSQL queries that aggregate raw events into the counts and exact sums of a report.
//
// The query for a metric has four layers, each of which selects from the previous layer:
//
//	exposedEventsSQL      the events of exposed units, with the time window in which they count
//	classifiedEventsSQL   each event with its value and its status (the column "fate": counted, too early, corrected, …)
//	UnitsSQL              one row for each unit and currency
//	SumsSQL               one row for each treatment and currency
//
// For a complete example, read report/testdata/sql/metric_sales.sql first.
package eventsql
