package exitcode

import (
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
)

// Exit codes. pgctl status uses the first four, for monitoring. Commands that report findings, such as pgctl doctor, use
// Degraded for a warning and NoWrites for a critical finding, even if writes are not blocked.
const (
	OK       = 0
	Degraded = 1
	NoWrites = 2
	Unknown  = 3
	Failed   = 4 // any other command failed
)

// Error carries an exit code and an optional error to print on stderr.
type Error struct {
	Code int
	Err  error
}

func (e Error) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

func (e Error) Unwrap() error { return e.Err }

// ForStatus returns the exit code for c. A status is unconfirmed if it comes from a node without contact with the Raft
// leader. That yields Unknown, because such a node can be too optimistic or too pessimistic.
func ForStatus(c client.Cluster) int {
	switch {
	case !c.Confirmed:
		return Unknown
	case c.Level == failover.LevelOK:
		return OK
	case c.Level == failover.LevelDegraded:
		return Degraded
	case c.Level == failover.LevelNoWrites:
		return NoWrites
	}
	return Unknown
}
