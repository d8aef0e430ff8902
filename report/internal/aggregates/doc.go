// Package aggregates maintains incremental aggregates for large runs, so that their reports need not read raw events.
// The names of its tables start with "kept_", and Keeper is the background task that updates them.
//
// Every result can be computed on two paths, which give the same numbers:
//
//	event, assignment, exposure, alias, exclusion
//	  │                             │ a trigger on every write, while any run has aggregates
//	  │ for each report:            ▼
//	  │ eventsql.Scope            touched                 units whose data changed
//	  │                             │ Keeper, every few seconds, for these units only
//	  ▼                             ▼
//	eventsql.UnitsSQL ═══ same ═══ kept_unit, kept_total  each unit's assignment and totals
//	  │                             │ the old rows are subtracted, the new rows added
//	  ▼                             ▼
//	eventsql.SumsSQL  ═══ same ═══ kept_count, kept_sum   by treatment, segment and hour
//	  │                             │ for each report: Sums
//	  └──────► analysis.Source ◄────┘
//
// A run uses the left path until one of its reports is slow. Request then registers the run in kept_run and
// kept_breakdown. Read returns the run's Sums if they match the current metrics and the requested settings. For metrics
// that cannot be aggregated incrementally, such as quantiles, Sums falls back to the left path. Freeze computes a run's
// aggregates one last time: when a run with aggregates is archived or superseded by a later run, and before the events
// of any run are moved to the event archive.
//
// The checks for pre-exposure bias and for interactions are not incremental. The Keeper computes them on the left path,
// from a sample, and caches them in kept_check until the run's size has changed by 5 %. Only the checks may differ
// between the two paths.
//
// A planned run is a run with a group sequential test. On both paths, its interim analyses are stored in
// interim_analysis. A report from raw events stores each analysis once it is final, and the Keeper stores the analyses
// of the runs that it maintains.
//
// migrations/00009_totals.sql creates the tables and the trigger, and later migrations extend them.
package aggregates
