package lease

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Length is the duration of a lease, and Interval is the time between renewals.
const (
	Length   = 3 * time.Second
	Interval = 500 * time.Millisecond
)

// Lease is a lease from its holder's point of view. The zero value is expired.
type Lease struct {
	Epoch  uint64
	Until  time.Duration         // The expiry, on the Boottime clock.
	Alone  bool                  // True if the primary acknowledges commits without a standby.
	Source pgcluster.GrantSource // The grantor: the Raft leader, the primary or a quorum of standbys.
}

// Renewed returns the lease after a grant that was requested at requestedAt. Grants can arrive out of order, so a grant
// never shortens a lease of the same epoch, and a grant of an older epoch is ignored.
func (l Lease) Renewed(requestedAt time.Duration, g pgcluster.Grant) Lease {
	next := Lease{Epoch: g.Epoch, Until: requestedAt + min(max(g.For, 0), Length), Alone: g.Alone, Source: g.Source}
	switch {
	case g.Epoch > l.Epoch:
		return next
	case g.Epoch < l.Epoch:
		return l
	case next.Until < l.Until:
		l.Alone = l.Alone || g.Alone // It is unknown which grant is newer, so assume the stricter case.
		return l
	}
	return next
}

// Left returns the time that remains at now, or 0 if the lease has expired or belongs to another epoch.
func (l Lease) Left(now time.Duration, epoch uint64) time.Duration {
	if epoch != l.Epoch {
		return 0
	}
	return max(0, l.Until-now)
}

// Boottime returns the time since the host booted, including time spent suspended.
func Boottime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic("lease: CLOCK_BOOTTIME: " + err.Error()) // Linux has had this clock since 2.6.39.
	}
	return time.Duration(t.Nano())
}
