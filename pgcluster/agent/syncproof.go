package agent

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

// freshSession is a session whose backend was forked after the postmaster had loaded a value of synchronous_standby_names,
// called the rule. If that session shows the rule, every server process has been signaled to load it. The barrier commit, which
// a new primary runs before it admits clients, reuses the session, so that clients do not wait for a second connection.
type freshSession struct {
	conn          *pgx.Conn
	server        *postmaster.Server
	names         string      // the value of synchronous_standby_names
	revertCount   uint64      // the number of ALTER SYSTEM overrides that had been reverted when the session was opened
	waitCancelled atomic.Bool // a commit's wait for replication was cancelled
}

// matches reports whether f was opened on server under the rule names, and no override has been reverted since. The
// parameter revertCount is the current number of reverted overrides.
func (f *freshSession) matches(server *postmaster.Server, names string, revertCount uint64) bool {
	return f.server == server && f.names == names && f.revertCount == revertCount
}

// ruleProof records that confirmSync has verified a synchronous replication rule on a server. It is valid until the
// rule may have changed.
type ruleProof struct {
	server      *postmaster.Server
	names       string // the value of synchronous_standby_names
	revertCount uint64 // the number of ALTER SYSTEM overrides that had been reverted at the time of the verification
}

// ruleSessions manages the sessions that prove that a value of synchronous_standby_names is in effect, and that commit
// the barrier. Except for openFresh and the proof, it is used only by the reconcile loop.
type ruleSessions struct {
	dialer      *dialer
	postmaster  *postmaster.Postmaster
	revertCount func() uint64 // returns the number of overrides reverted so far
	fresh       *freshSession // reserved for the current order's barrier commit; may be nil

	proofMu sync.Mutex
	proof   ruleProof
}

// isProven reports whether names, a value of synchronous_standby_names, is already proven to be in effect, so that clients need
// not wait for a fresh session to open.
func (r *ruleSessions) isProven(names string) bool {
	r.proofMu.Lock()
	defer r.proofMu.Unlock()
	s := r.postmaster.Server()
	return s != nil && r.proof == ruleProof{s, names, r.revertCount()}
}

func (r *ruleSessions) setProof(p ruleProof) {
	r.proofMu.Lock()
	defer r.proofMu.Unlock()
	r.proof = p
}

// openFresh opens a new session on a server whose existing sessions already show the rule names. The session's queries
// are never cancelled, because a cancelled commit that waits for a standby would return as if it were acknowledged.
func (r *ruleSessions) openFresh(ctx context.Context, names string) (*freshSession, error) {
	c, err := r.dialer.localConfig()
	if err != nil {
		return nil, err
	}
	f := &freshSession{server: r.postmaster.Server(), names: names, revertCount: r.revertCount()}
	c.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		// The warning "canceling wait for synchronous replication" means that the commit is local, but may not be on
		// any standby.
		if pgcluster.SaysUnreplicated(n.Routine, n.Message) {
			f.waitCancelled.Store(true)
		}
	}
	c.DialFunc = onceDialer()
	c.RuntimeParams["synchronous_commit"] = "on"
	if f.conn, err = pgx.ConnectConfig(ctx, c); err != nil {
		return nil, fmt.Errorf("cannot connect to the local PostgreSQL: %w", err)
	}
	return f, nil
}

// openInBackground opens a fresh session concurrently, and sends it on the returned channel. After a failure it sends
// nil, and a session is opened later on demand.
func (r *ruleSessions) openInBackground(ctx context.Context, names string) <-chan *freshSession {
	opened := make(chan *freshSession, 1)
	go func() {
		f, _ := r.openFresh(ctx, names)
		opened <- f
	}()
	return opened
}

// takeFresh returns a session that was opened under the rule names. It reuses the reserved session if that session
// matches and the rule has not been overridden since.
func (r *ruleSessions) takeFresh(ctx context.Context, names string) (*freshSession, error) {
	if f := r.fresh; f != nil && f.matches(r.postmaster.Server(), names, r.revertCount()) {
		r.fresh = nil
		return f, nil
	}
	return r.openFresh(ctx, names)
}

// reserveFresh reserves f for the barrier commit, and closes the previously reserved session. f may be nil.
func (r *ruleSessions) reserveFresh(ctx context.Context, f *freshSession) {
	if r.fresh != nil {
		closeConn(ctx, r.fresh.conn)
	}
	r.fresh = f
}
