// Package stats implements the statistics for experiment reports: comparisons of conversion rates, means, ratios,
// quantiles, segments and factors, the sample ratio mismatch (SRM) check, and sample size calculation.
//
// The package is pure: it reads no data, keeps no state and does no I/O. Its inputs are counts and sums, never
// individual values, so a report over millions of units costs one aggregate query. By default, a result is valid for a
// single comparison that is evaluated once. [Holm] and [BenjaminiHochberg] correct for multiple comparisons.
// The sequential tests [Sequence], [Bounds], [Watched] and [WatchedSplit] allow repeated checks of a running experiment.
//
// All functions follow these conventions:
//
//   - An arm is one group of an experiment: the control or another treatment.
//   - Differences are treatment minus control, and lifts are relative to control.
//   - P-values are two-sided and computed directly from the tail, so they stay
//     accurate far below 1e-16.
//   - Alpha is the error probability of an interval: 0.05 gives 95 % intervals.
//   - A result that the data do not determine (no units, no variance, a control
//     of zero) is an undefined [Number] or [Interval], which is null in JSON. It is
//     never NaN, infinity or a made-up zero.
//   - Impossible input, such as a negative count, causes an [*InvalidError].
package stats
