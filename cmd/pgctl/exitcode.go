package main

import (
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
)

// Exit codes. pgctl status uses the first four, for monitoring. Commands that report findings, such as pgctl doctor, use
// exitDegraded for a warning and exitNoWrites for a critical finding, even if writes are not blocked.
const (
	exitOK       = 0
	exitDegraded = 1
	exitNoWrites = 2
	exitUnknown  = 3
	exitFailed   = 4 // any other command failed
)

// exitError carries an exit code and an optional error to print on stderr.
type exitError struct {
	code int
	err  error
}

func (e exitError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit code %d", e.code)
	}
	return e.err.Error()
}

func (e exitError) Unwrap() error { return e.err }

// statusCode returns the exit code for c. A status is unconfirmed if it comes from a node without contact with the Raft
// leader. That yields exitUnknown, because such a node can be too optimistic or too pessimistic.
func statusCode(c client.Cluster) int {
	switch {
	case !c.Confirmed:
		return exitUnknown
	case c.Level == failover.LevelOK:
		return exitOK
	case c.Level == failover.LevelDegraded:
		return exitDegraded
	case c.Level == failover.LevelNoWrites:
		return exitNoWrites
	}
	return exitUnknown
}
