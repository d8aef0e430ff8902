// Package endpoints serves a node's stable ports for PostgreSQL clients: primary, standby and pooled.
//
// Each port is a PgBouncer process that this package configures and steers. A router (route.go) derives the port's
// destination from the cluster state, and the port (port.go) makes PgBouncer follow. The destination's pg_hba.conf rules
// and roles (catalog.go) become PgBouncer's access rules (access.go) and limits (limits.go). When a change makes the
// server sessions of a pool differ from a new direct session, the port reconnects the pool (renewal.go).
// docs/internals/decisions/endpoints.md explains the design.
package endpoints

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Options configures a Manager. The callbacks are called only while Run runs.
type Options struct {
	Config
	Self  pgcluster.Member
	Dir   string              // for PgBouncer's files and sockets
	User  *syscall.Credential // the OS user that runs PgBouncer; nil for the current user
	Certs *certs.Store        // nil disables TLS

	ListenAll bool // listen on all addresses of the host, and not only on Self.Host

	// Observe returns the node's knowledge of the cluster, and a channel that is closed when the Raft state changes.
	Observe func() (Observation, <-chan struct{})
	// Connect opens a superuser session on a member's PostgreSQL.
	Connect func(context.Context, pgcluster.Member) (*pgx.Conn, error)
	// ConnectDatabase is like Connect, but for an application's database on a server of the given major version.
	ConnectDatabase func(ctx context.Context, m pgcluster.Member, database string, major int) (*pgx.Conn, error)

	Logger   *slog.Logger
	Registry *prometheus.Registry
}

// listenHost returns the host on which the endpoints listen, or "" for all addresses.
func (o Options) listenHost() string {
	if o.ListenAll {
		return ""
	}
	return o.Self.Host
}

// Observation is a node's current knowledge of the cluster.
type Observation struct {
	State     failover.State
	View      failover.View
	LeaseLeft time.Duration // the remaining time of the node lease
	HasLeader bool          // true if the node knows a Raft leader
	Removed   bool          // true if the node was removed from the cluster
}

// Manager runs the endpoints of one node.
type Manager struct {
	options  Options
	networks []netip.Prefix
	metrics  *metrics
	ports    []*port
	catalogs []*catalogWatcher
	schemas  *schemaWatcher

	mu          sync.Mutex
	drained     uint64        // see pgcluster.Endpoints.Drained
	drainSignal chan struct{} // closed and replaced when drained changes
	orders      poolOrders
}

// New validates the options. A missing PgBouncer is a finding and not an error, because the cluster still needs the node.
func New(o Options) (*Manager, error) {
	networks, err := o.parseNetworks(o.listenHost())
	if err := errors.Join(err, o.check(o.Self)); err != nil {
		return nil, err
	}
	m := &Manager{options: o, networks: networks, metrics: newMetrics(o.Registry), drainSignal: make(chan struct{})}
	primary, standby := newCatalogWatcher(m), newCatalogWatcher(m)
	m.catalogs, m.schemas = []*catalogWatcher{primary, standby}, newSchemaWatcher(m, primary)
	for i, kind := range pgcluster.EndpointKinds() {
		catalog := primary
		if kind == pgcluster.EndpointStandby {
			catalog = standby
		}
		m.ports = append(m.ports, newPort(m, kind, o.Port+i, catalog))
	}
	return m, nil
}

// Run serves the endpoints until ctx ends, and then stops PgBouncer.
func (m *Manager) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	for _, catalog := range m.catalogs {
		wg.Go(func() { panics.Loop(ctx, "the access rules of the endpoints", catalog.run) })
	}
	wg.Go(func() { m.schemas.run(ctx) })
	for _, p := range m.ports {
		wg.Go(func() { panics.Loop(ctx, "an endpoint", p.run) })
	}
	wg.Wait()
	return nil
}

// NextDrain returns a channel that is closed when the pooled port next finishes draining.
func (m *Manager) NextDrain() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.drainSignal
}

// confirmDrain records that the pooled port no longer delays the operation that will start epoch. It returns false
// if that was already recorded.
func (m *Manager) confirmDrain(epoch uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.drained == epoch {
		return false
	}
	close(m.drainSignal)
	m.drained, m.drainSignal = epoch, make(chan struct{})
	return true
}

// wakeup makes a loop run its next step without delay. Calls before that step are merged.
type wakeup chan struct{}

func newWakeup() wakeup { return make(wakeup, 1) }

func (w wakeup) send() {
	select {
	case w <- struct{}{}:
	default:
	}
}

func (m *Manager) wakePorts() {
	for _, p := range m.ports {
		p.wakeup.send()
	}
}
