package pool

import (
	"errors"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
)

// Errors that callers can test with errors.Is. "The function" is the database operation passed to Pools.Do or Pools.Read.
var (
	// ErrOverloaded means that too many callers are waiting. The function did not run.
	ErrOverloaded = errors.New("too many requests are waiting for the database")
	// ErrUnknown means that the outcome of an attempt is unknown, and that no later attempt has succeeded. The function's
	// writes may have been committed, or may still be committed.
	ErrUnknown = errors.New("the outcome of the database operation is unknown")
	// ErrClosed means that the pools are closed.
	ErrClosed = errors.New("database pools are closed")
)

// Errors for ambiguous results, after which the function runs again.
var (
	errUnconfirmed = errors.New("commit was not confirmed by a standby")
	errRetargeted  = errors.New("the primary changed")
	errOtherEpoch  = errors.New("the node is no longer the primary of this epoch")
	errNoLease     = errors.New("the node lease expired before the result was returned")
)

// reason is the reason for a retry.
type reason string

const (
	reasonNone           reason = "" // the error is not retryable
	reasonConnection     reason = "connection"
	reasonShutdown       reason = "shutdown"
	reasonReadOnly       reason = "read_only"   // not promoted yet, or no longer a primary
	reasonConflict       reason = "conflict"    // a serialization failure or a deadlock
	reasonTooManyClients reason = "crowded"     // the server has no free connection
	reasonFull           reason = "disk_full"   // lasts until space is freed, or the server crashes and another node takes over
	reasonClosed         reason = "closed"      // a restarted primary rejects logins until the failover controller admits clients
	reasonSecret         reason = "secret"      // the cluster's secret was rotated, and PostgreSQL still has the old password
	reasonUnconfirmed    reason = "unconfirmed" // no standby confirmed the commit
	reasonRetargeted     reason = "retargeted"  // the primary changed
	reasonLease          reason = "lease"       // the lease expired before the result was returned
)

// wroteNothing reports whether an attempt that failed for this reason certainly wrote nothing.
func (r reason) wroteNothing() bool {
	switch r {
	case reasonReadOnly, reasonConflict, reasonTooManyClients, reasonFull, reasonClosed, reasonSecret, reasonNone:
		return true
	case reasonConnection, reasonShutdown, reasonUnconfirmed, reasonRetargeted, reasonLease:
		return false
	}
	return false
}

// transactionTimeout is the SQLSTATE for transaction_timeout, which pgerrcode does not define. A server-wide timeout can abort a
// slow login. After the login, the pool's sessions disable the timeout.
const transactionTimeout = "25P04"

// retryReason classifies err, and returns reasonNone if err is not retryable. The parameter connLost is true if the
// connection is gone. It is needed because errors from the driver or from the function have no SQLSTATE.
func retryReason(err error, connLost bool) reason {
	switch {
	case errors.Is(err, errUnconfirmed):
		return reasonUnconfirmed
	case errors.Is(err, errRetargeted):
		return reasonRetargeted
	case errors.Is(err, errOtherEpoch):
		return reasonReadOnly
	case errors.Is(err, errNoLease):
		return reasonLease
	}
	pgErr, fromServer := errors.AsType[*pgconn.PgError](err)
	if !fromServer {
		if connLost {
			return reasonConnection
		}
		return reasonNone
	}
	switch pgErr.Code {
	case pgerrcode.AdminShutdown, pgerrcode.CrashShutdown, pgerrcode.CannotConnectNow:
		return reasonShutdown
	case pgerrcode.ReadOnlySQLTransaction:
		return reasonReadOnly
	case pgerrcode.SerializationFailure, pgerrcode.DeadlockDetected:
		return reasonConflict
	case pgerrcode.TooManyConnections:
		return reasonTooManyClients
	case pgerrcode.DiskFull:
		return reasonFull
	case pgerrcode.InternalError:
		if strings.HasPrefix(pgErr.Message, "could not write init file") { // a new session cannot write its catalog cache on a full disk
			return reasonFull
		}
	case pgerrcode.InvalidAuthorizationSpecification:
		return reasonClosed
	case pgerrcode.InvalidPassword:
		return reasonSecret
	case transactionTimeout:
		return reasonConnection
	}
	if pgerrcode.IsConnectionException(pgErr.Code) {
		return reasonConnection
	}
	return reasonNone
}
