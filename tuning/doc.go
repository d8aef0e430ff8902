// Package tuning recommends settings for PostgreSQL, the kernel and the disks, and gives the reason for each
// recommendation.
//
// The package is pure: it maps facts to recommendations and does no I/O. A cluster has one set of PostgreSQL settings,
// so these are sized for its smallest host. Settings that only root can change are recommended per host.
//
// TestRecommend_invariants checks these invariants:
//
//   - no recommendation changes a setting that xpd manages itself, according to pgcluster.Settings;
//   - every value is within PostgreSQL's limits;
//   - PostgreSQL can use at most 90 % of the host's memory;
//   - more memory or CPUs never lower a value for which higher is better.
package tuning
