package failover

import "github.com/xpd-platform/xpd/pgcluster"

// holdFencedPrimary keeps a fenced primary stopped, and reports whether the primary is fenced. No automatic failover
// follows, because the standbys may have the same fault. An operator decides whether a standby takes over.
func (d *decision) holdFencedPrimary() bool {
	id := d.s.Primary.Node
	if !d.s.isFenced(id) {
		return false
	}
	if r, ok := d.v.report(id, d.p); ok {
		d.keepStopped(r)
	}
	return true
}

// canReplacePrimary reports whether enough standbys for a failover are reachable. A standby whose PostgreSQL is down is
// included, because the failover starts that PostgreSQL.
func (d *evaluator) canReplacePrimary() bool {
	return d.hasQuorum(func(r pgcluster.Report) bool { return r.Role == pgcluster.RoleStandby })
}
