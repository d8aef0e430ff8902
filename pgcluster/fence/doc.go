// Package fence stops PostgreSQL when the xpd that manages it has died or hangs. xpd starts a helper process in a
// separate Unix session, so the helper survives a kill -9 of xpd.
//
// Several times a second, xpd sends the helper a heartbeat ([Beat]) over a pipe. The heartbeat says when xpd's node
// lease expires, and whether PostgreSQL must be stopped at that point. The helper stops PostgreSQL once the lease has
// expired and the heartbeats have stopped ([Beat.Due]). As long as heartbeats arrive, xpd stays in charge, even without
// a lease. docs/internals/decisions/fence.md explains when PostgreSQL must be stopped.
//
// The helper holds a lock on its PID file, which excludes a second helper. A new xpd replaces the existing helper,
// which exits without stopping PostgreSQL. The helper also exits when both xpd and PostgreSQL are gone.
//
// The package's API is for xpd's own use and may change: see docs/reference/compatibility.md.
package fence
