// Package report computes the results of an experiment: the number of units in each treatment, their metrics, the
// differences from the control, and the sample ratio mismatch check.
//
// A report covers the units that were exposed in the run before it stopped. Their events count from the exposure to the
// stop, with a tolerance for clock skew. A unit without events counts with a value of zero. The report also counts the
// units and events that it excludes. All results of a report come from one snapshot.
//
// This package limits the number of concurrent reports and chooses their data source. It builds on these packages:
//
//	internal/results    runs computations in the background, and stores large results
//	internal/columnar   keeps a copy of the data in the report engine (DuckDB)
//	internal/eventsql   aggregates raw events into counts and exact sums, in DuckDB or in PostgreSQL
//	internal/frozen     stores the final sums of a run whose events are removed
//	internal/warehouse  computes the same sums in ClickHouse, if a sink is configured for reports
//	internal/analysis   compares the treatments, given the sums from any source; no SQL
//	content             defines the result types and their text; no SQL, no statistics
//
// In addition, internal/power does power analysis, and internal/archive archives old events. testdata/sql has the full
// text of every PostgreSQL query.
package report
