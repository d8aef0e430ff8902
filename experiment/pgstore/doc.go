// Package pgstore stores experiments, assignments, exposures and events in PostgreSQL, and serves requests from them.
//
// The definitions are all layers, domains, segments and experiments, and they have one common version. Every node serves
// from a snapshot of one version, follows changes by LISTEN with polling as a fallback, and reads a unit's rows together
// with the version. A transaction that writes assignments first takes the definitions lock, an advisory lock, in shared
// mode and checks that its version is still current. A change of the definitions takes the lock exclusively. All
// assignments of a version are therefore visible before the next version is, and slots, stops and pauses are enforced
// exactly although each node decides in memory.
//
// Writes use an adaptive group commit: a flush begins when the previous flush has returned, and includes all requests
// that arrived in between. There is no timer, so a single request does not wait. Nothing is acknowledged before its
// commit has returned. Every write is idempotent, so a commit with an unknown outcome is retried. The retry finds the
// rows of the first attempt and reports them as the caller's own. A response that is based on existing rows also waits
// for a commit, which ensures that the standbys have those rows (tables.AwaitStandbysSQL). A unit that is not in the cache
// is enrolled and looked up in one transaction (uncached.go).
//
// An assignment's treatment never changes, so a request for one unit never invalidates the cache entry of another. An entry is valid
// only for the version of the definitions under which it was read, and only until the next scheduled start, end or ramp
// step. Within those limits, no other node can have enrolled the unit in an experiment that this node would refuse.
//
// Bulk loading, SDK leases and share links are in the packages internal/imports, internal/leases and internal/links.
// The package migrations creates the schema.
package pgstore
