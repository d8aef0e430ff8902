// Package eventsql has PostgreSQL reduce events to the counts and exact sums of a report.
//
// The statement of a metric has four layers, each of which selects from the one before:
//
//	exposedEventsSQL   the events of exposed units, and from when to when they count
//	judgedEventsSQL    each with its fate (it counts, came too early, was corrected) and what it adds
//	UnitsSQL           one row for each unit and currency
//	SumsSQL            one row for each treatment and currency
//
// Read it whole first: report/testdata/sql/metric_sales.sql.
package eventsql
