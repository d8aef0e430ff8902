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

// freshSession is a session whose process was forked after the postmaster had loaded a
// value of synchronous_standby_names: confirmSync says what that proves. The barrier is committed
// on the same session, so clients do not wait for two to be opened.
type freshSession struct {
	conn   *pgx.Conn
	server *postmaster.Server
	names  string      // the rule
	undone uint64      // overrides that had been taken back by then
	warned atomic.Bool // a commit did not wait to its end
}

// proof is what confirmSync has found out about a server. It holds until the rule may have
// been another one.
type proof struct {
	server *postmaster.Server
	names  string
	undone uint64
}

// ruleSessions are opened under a value of synchronous_standby_names, to prove that it is in force and
// to commit the barrier. But for openFresh and the proof, they are owned by the reconcile loop.
type ruleSessions struct {
	dialer     *dialer
	postmaster *postmaster.Postmaster
	undone     func() uint64 // counts overrides that were taken back
	fresh      *freshSession // for the barrier of the order under way; may be nil

	proving sync.Mutex
	proof   proof
}

// proves reports whether a fresh session would tell nothing new: opening one takes time that
// clients wait for.
func (r *ruleSessions) proves(names string) bool {
	r.proving.Lock()
	defer r.proving.Unlock()
	s := r.postmaster.Server()
	return s != nil && r.proof == proof{s, names, r.undone()}
}

func (r *ruleSessions) setProof(p proof) {
	r.proving.Lock()
	defer r.proving.Unlock()
	r.proof = p
}

// openFresh opens a session on a server whose sessions show the rule names already. It is
// never cancelled, see onceDialer.
func (r *ruleSessions) openFresh(ctx context.Context, names string) (*freshSession, error) {
	c, err := r.dialer.localConfig()
	if err != nil {
		return nil, err
	}
	f := &freshSession{server: r.postmaster.Server(), names: names, undone: r.undone()}
	c.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		// "canceling wait for synchronous replication": committed here, and who knows
		// where else.
		if pgcluster.SaysUnreplicated(n.Routine, n.Message) {
			f.warned.Store(true)
		}
	}
	c.DialFunc = onceDialer()
	c.RuntimeParams["synchronous_commit"] = "on"
	if f.conn, err = pgx.ConnectConfig(ctx, c); err != nil {
		return nil, fmt.Errorf("connect to the local PostgreSQL: %w", err)
	}
	return f, nil
}

// openAhead opens a session beside what the caller does, who receives it, or nil if that
// failed: then one is opened when it is needed.
func (r *ruleSessions) openAhead(ctx context.Context, names string) <-chan *freshSession {
	opened := make(chan *freshSession, 1)
	go func() {
		f, _ := r.openFresh(ctx, names)
		opened <- f
	}()
	return opened
}

// freshFor returns a session that was opened under the rule names, the one that is there
// if it was and nobody overrode the rule since.
func (r *ruleSessions) freshFor(ctx context.Context, names string) (*freshSession, error) {
	if f := r.fresh; f != nil && f.server == r.postmaster.Server() && f.names == names && f.undone == r.undone() {
		r.fresh = nil
		return f, nil
	}
	return r.openFresh(ctx, names)
}

// keepFresh keeps a session for the barrier, and closes the one before. f may be nil.
func (r *ruleSessions) keepFresh(ctx context.Context, f *freshSession) {
	if r.fresh != nil {
		closeConn(ctx, r.fresh.conn)
	}
	r.fresh = f
}
