package fence

import "time"

// Every is the interval between xpd's heartbeats. minSilence is how long the heartbeats must be missing before the
// helper acts.
const (
	Every      = 250 * time.Millisecond
	minSilence = time.Second
)

// Beat is a heartbeat from xpd to the fence helper, a separate process that stops PostgreSQL if xpd dies or hangs.
// Times are readings of CLOCK_BOOTTIME (lease.Boottime).
type Beat struct {
	Until   time.Duration `json:"until"`   // when xpd's lease expires
	Primary bool          `json:"primary"` // PostgreSQL runs as a primary, or may become one
	Fenced  bool          `json:"fenced"`  // PostgreSQL must be stopped when the lease expires
	Data    string        `json:"data"`    // PGDATA; empty if there is none
}

// Due reports whether PostgreSQL must be stopped at time now. The last heartbeat, b, arrived at lastBeatAt, and the helper
// has been running without a pause since awakeSince. After a pause, such as a suspend of the host, xpd gets time to send
// a heartbeat first, because xpd may have been paused too.
func (b Beat) Due(now, lastBeatAt, awakeSince time.Duration) bool {
	return b.Fenced && now >= b.Until && now-max(lastBeatAt, awakeSince) >= minSilence
}
