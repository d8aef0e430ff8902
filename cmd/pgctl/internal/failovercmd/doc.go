// Package failovercmd implements the pgctl commands that move the primary role or control automatic failover:
// switchover, failover, plan, pause and resume.
package failovercmd
