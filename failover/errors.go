package failover

import "errors"

// Errors that the replicated state store returns.
var (
	// ErrStale means that the new state was derived from an outdated state. Nothing was changed, and the caller should
	// read the state and decide again.
	ErrStale = errors.New("the cluster state changed after it was read")
	// ErrNotLeader means that the action requires the Raft leader. Nothing was changed.
	ErrNotLeader = errors.New("this node is not the Raft leader")
	// ErrUncertain means that leadership was lost or the wait timed out, so the change may or may not take effect. Read
	// the state to find out.
	ErrUncertain = errors.New("it is unknown whether the change was applied")
)
