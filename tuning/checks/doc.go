// Package checks evaluates PostgreSQL's statistics to find problems that waste time or disk space, or that will soon
// stop work. Each finding includes a fix.
//
// The package is pure: it maps the [Facts] of all nodes to a [Result]. Standbys serve reads too and keep their own
// statistics, so an index is unused only if no node has used it. A check that cannot be evaluated reports the reason.
//
// [All] lists the checks. Their codes are meant for monitoring, and the meaning of a code never changes.
package checks
