package pool

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Target identifies the primary that receives all work. While the target is not open, callers wait.
type Target struct {
	Node  pgcluster.NodeID
	Epoch uint64 // increases whenever a node becomes primary
	Open  bool   // the primary accepts clients
	// Timeline is the primary's timeline in that epoch, or 0 if unknown. Work runs only on sessions whose server is a
	// primary on this timeline.
	Timeline pgcluster.Timeline
}

// Options configures Pools.
type Options struct {
	Members  []pgcluster.Member
	Database string
	User     string
	Password string

	// TLS returns the TLS configuration for one connection. The pool sets ServerName. If TLS is nil, connections are
	// not encrypted.
	TLS func() *tls.Config

	// Prepare prepares statements on a new connection to a primary or a hot standby. It must not write. If it fails
	// with a server error, for example before the schema exists, the connection is used anyway, and Prepare is called
	// again before the next use. Prepare may be nil.
	Prepare func(ctx context.Context, c *pgx.Conn) error

	MaxConns   int32 // per node; limits the number of functions that run concurrently
	MinConns   int32 // per node; kept open and prepared
	MaxWaiting int   // the limit for callers that wait for an open primary or a connection

	Lease Lease // nil disables the lease check

	// IsRemote reports whether a member is in another site. Its connections get longer timeouts, and skip Prepare. IsRemote may be nil.
	IsRemote func(pgcluster.NodeID) bool

	// Standbys returns the standbys that stream from the target's primary, in order of preference for reads. If
	// Standbys is nil, all reads run on the primary.
	Standbys func(context.Context, Target) []pgcluster.NodeID

	Logger   *slog.Logger
	Registry prometheus.Registerer
}

// Lease is the node lease, which limits how long this node may trust its view of the primary.
type Lease interface {
	// Awaits returns nil if results from the primary of epoch may be returned now. Otherwise it returns a channel that
	// is closed when the caller should check again. The argument writes is true for work that may write.
	Awaits(epoch uint64, writes bool) <-chan struct{}
}

func (o Options) isRemote(id pgcluster.NodeID) bool { return o.IsRemote != nil && o.IsRemote(id) }

func (o Options) validate() error {
	switch {
	case len(o.Members) == 0:
		return errors.New("pool: no members")
	case o.Database == "" || o.User == "":
		return errors.New("pool: database and user are required")
	case o.MaxConns < 1 || o.MinConns < 0 || o.MinConns > o.MaxConns:
		return fmt.Errorf("pool: min %d and max %d connections: want 0 <= min <= max and max >= 1", o.MinConns, o.MaxConns)
	case o.MaxWaiting < 0:
		return fmt.Errorf("pool: max waiting %d is negative", o.MaxWaiting)
	case o.Logger == nil || o.Registry == nil:
		return errors.New("pool: logger and registry are required")
	}
	return nil
}

// Pools holds connections to every member. All methods may be called
// concurrently.
type Pools struct {
	o          Options
	nodes      atomic.Pointer[map[pgcluster.NodeID]*node] // replaced as a whole by SetMembers
	maxWaiting int64
	logger     *slog.Logger
	metrics    *metrics

	state   atomic.Pointer[state]
	waiting atomic.Int64
	closed  chan struct{}

	exhausted atomic.Uint64 // one bit for each recent sample; see sampleUsage

	mu        sync.Mutex     // serializes Retarget, SetMembers, shutdown and the registration of callers
	startNode func(*node)    // starts a node's maintain loop; set while Run is running
	ended     bool           // Run is shutting down or has returned
	active    sync.WaitGroup // running callers, and functions whose caller has given up
}

// state is a Target, with a channel that signals when the target or the set of members changes.
type state struct {
	Target

	changed chan struct{} // closed when another state replaces this one
}

// samePrimary reports whether s and o have the same node and epoch. It ignores Open, because work that is running when
// a target closes may finish, and its result is valid.
func (s *state) samePrimary(o *state) bool { return s.Node == o.Node && s.Epoch == o.Epoch }

// New returns pools that block all work until the first Retarget. New opens no connections; Run does.
func New(o Options) (*Pools, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	p := &Pools{
		o:          o,
		maxWaiting: int64(o.MaxWaiting),
		logger:     o.Logger,
		closed:     make(chan struct{}),
	}
	p.metrics = newMetrics(o.Registry, func() float64 { return float64(p.waiting.Load()) })
	nodes, err := p.buildNodes(o.Members, nil)
	if err != nil {
		return nil, err
	}
	p.nodes.Store(&nodes)
	p.state.Store(&state{changed: make(chan struct{})})
	return p, nil
}

// Run maintains connections to every member until ctx ends, and reconnects to members that come back. It then closes
// all connections, including those in use, and returns when all functions have finished. Callers of Do get ErrClosed.
func (p *Pools) Run(ctx context.Context) error {
	var maintainers sync.WaitGroup
	p.mu.Lock()
	p.startNode = func(n *node) {
		maintainCtx, stop := context.WithCancel(ctx)
		n.stop = stop
		maintainers.Go(func() { n.maintain(maintainCtx) })
	}
	for _, n := range *p.nodes.Load() {
		p.startNode(n)
	}
	p.mu.Unlock()
	p.sampleUsage(ctx)

	p.mu.Lock()
	p.ended, p.startNode = true, nil
	p.mu.Unlock()
	maintainers.Wait()
	close(p.closed)
	for _, n := range *p.nodes.Load() {
		n.close(false)
	}
	p.active.Wait()
	return nil
}

// Retarget points the pools at t immediately. It is idempotent, and ignores an epoch below the current one. If the node
// or the epoch changes, it closes the connections to the previous target, and the functions that were running there are
// retried. If only Open becomes false, running functions finish and new callers wait.
func (p *Pools) Retarget(t Target) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.state.Load()
	if t == old.Target || t.Epoch < old.Epoch {
		return
	}
	next := &state{Target: t, changed: make(chan struct{})}
	p.state.Store(next)
	if n := p.node(old.Node); n != nil && !next.samePrimary(old) {
		n.closeSockets()
	}
	close(old.changed)
	if t.Open {
		p.metrics.swaps.Inc()
	}
	p.logger.Info("connection pool target changed", "node", string(t.Node), "epoch", t.Epoch, "open", t.Open)
}

// Target returns the current target.
func (p *Pools) Target() Target { return p.state.Load().Target }

// registerCaller registers a caller for which Run must wait. It returns false if the pools are closed.
func (p *Pools) registerCaller() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ended {
		p.active.Add(1)
	}
	return !p.ended
}
