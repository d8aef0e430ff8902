package endpoints

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// pool holds the connection counts of one role and database on one port.
type pool struct {
	database, role          string
	clients, waiting        int // clients includes those that wait
	active, idle, loggingIn int // server connections
	longestWait             time.Duration
}

// readPools updates p.pools. The query also detects a hanging PgBouncer.
func (p *port) readPools(ctx context.Context) error {
	if p.statsAt, p.pools = time.Now(), nil; p.pgbouncer == nil {
		return nil
	}
	rows, err := p.pgbouncer.runCommands(ctx, "SHOW POOLS")
	for _, r := range rows {
		if r["database"] != consoleDatabase {
			p.pools = append(p.pools, pool{
				database: r["database"], role: r["user"], clients: r.number("cl_active") + r.number("cl_waiting"), waiting: r.number("cl_waiting"),
				active: r.number("sv_active"), idle: r.number("sv_idle") + r.number("sv_used"), loggingIn: r.number("sv_login"),
				longestWait: time.Duration(r.number("maxwait"))*time.Second + time.Duration(r.number("maxwait_us"))*time.Microsecond,
			})
		}
	}
	return err
}

// publishPools shares the pools that have connections, at the end of the step that began at the given time.
func (p *port) publishPools(began time.Time) {
	o := &p.manager.options
	p.manager.metrics.observePools(p.kind, p.pools)
	var pools []wire.EndpointPool
	var slowest wire.EndpointPool
	for _, pool := range p.pools {
		if pool.clients+pool.active+pool.idle == 0 {
			continue
		}
		role := p.versions.catalog.roles[pool.role]
		out := wire.EndpointPool{
			Node: o.Self.ID, Endpoint: p.kind, Database: pool.database, Role: pool.role, Clients: pool.clients, MaxClients: o.clientLimit(role),
			WaitingClients: pool.waiting, LongestWait: pool.longestWait, ActiveServers: pool.active, IdleServers: pool.idle,
		}
		if p.kind == pgcluster.EndpointPooled {
			out.PoolSize = cmp.Or(role.poolSize, o.PoolSize)
		}
		if pools = append(pools, out); out.LongestWait > slowest.LongestWait && !p.pgbouncer.pausedDatabases[pool.database] {
			slowest = out
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	slowest.LongestWait = min(slowest.LongestWait, time.Since(p.status.since)) // A wait during a change of primary is expected.
	p.status.pools, p.status.slowest, p.status.steppedAt = pools, slowest, began
}

// allDatabases is the key for all databases in poolOrders.reconnects. No database has an empty name.
const allDatabases = ""

// poolOrders holds the operators' requests. The maps are replaced, and never modified.
type poolOrders struct {
	pausedUntil map[string]time.Time // by database
	reconnects  map[string]int       // the number of requests, by database
}

func (m *Manager) readOrders() poolOrders {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.orders
}

func (m *Manager) listPausedDatabases(now time.Time) []string {
	until := m.readOrders().pausedUntil
	return slices.DeleteFunc(slices.Sorted(maps.Keys(until)), func(name string) bool { return !now.Before(until[name]) })
}

// ListPools returns the current pools of all ports.
func (m *Manager) ListPools(ctx context.Context) (wire.EndpointPools, error) {
	list := wire.EndpointPools{Pools: []wire.EndpointPool{}}
	if err := m.awaitPorts(ctx); err != nil {
		return list, err
	}
	for _, p := range m.ports {
		list.Pools = append(list.Pools, p.readStatus().pools...)
	}
	until := m.readOrders().pausedUntil
	for _, name := range slices.Sorted(maps.Keys(until)) {
		if time.Now().Before(until[name]) {
			list.Pauses = append(list.Pauses, wire.PausedPools{Node: m.options.Self.ID, Database: name, Until: until[name].UTC()})
		}
	}
	return list, nil
}

// ChangePools carries out a valid request. It returns once the open ports have applied the request, and every change of
// roles, rules and settings that their servers had before the call. It does not wait for running transactions.
func (m *Manager) ChangePools(ctx context.Context, q wire.PoolRequest) error {
	// A pause must be able to end while PostgreSQL does not respond.
	if q.Action != wire.PoolResume {
		if err := m.awaitCatalogs(ctx); err != nil {
			return err
		}
	}
	c, _ := m.catalogs[0].current()
	for _, name := range q.Databases {
		switch {
		case !m.readOrders().pausedUntil[name].IsZero():
		case name == allDatabases || name == consoleDatabase || !isQuotable(name):
			return fmt.Errorf("the endpoints cannot manage a database named %q", name)
		case c == nil:
			return errors.New("the endpoints are closed: run pgctl doctor to see why")
		case c.databases[name] == "":
			return fmt.Errorf("the database %q does not exist", name)
		}
	}
	m.recordOrder(q, time.Now())
	return m.awaitPorts(ctx)
}

func (m *Manager) recordOrder(q wire.PoolRequest, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := poolOrders{pausedUntil: map[string]time.Time{}, reconnects: map[string]int{}}
	maps.Copy(next.pausedUntil, m.orders.pausedUntil)
	maps.Copy(next.reconnects, m.orders.reconnects)
	switch q.Action {
	case wire.PoolPause:
		for _, name := range q.Databases {
			next.pausedUntil[name] = now.Add(time.Duration(q.Seconds) * time.Second)
		}
	case wire.PoolResume:
		maps.DeleteFunc(next.pausedUntil, func(name string, _ time.Time) bool {
			return len(q.Databases) == 0 || slices.Contains(q.Databases, name)
		})
	case wire.PoolReconnect:
		for _, name := range q.Databases {
			next.reconnects[name]++
		}
		if len(q.Databases) == 0 {
			next.reconnects[allDatabases]++
		}
	case wire.PoolRefresh:
	}
	m.orders = next
}

// awaitCatalogs waits until the watchers have checked their servers.
func (m *Manager) awaitCatalogs(ctx context.Context) error {
	began := time.Now()
	for _, w := range m.catalogs {
		w.wakeup.send()
	}
	if err := poll.Until(ctx, busyInterval, func(context.Context) (bool, error) {
		return !slices.ContainsFunc(m.catalogs, func(w *catalogWatcher) bool { return !w.wasCheckedAfter(began) }), nil
	}); err != nil {
		return fmt.Errorf("wait for the endpoints to read PostgreSQL's catalogs: %w", err)
	}
	return nil
}

// awaitPorts waits until each port has completed a whole step.
func (m *Manager) awaitPorts(ctx context.Context) error {
	began := time.Now()
	m.wakePorts()
	if err := poll.Until(ctx, busyInterval, func(context.Context) (bool, error) {
		return !slices.ContainsFunc(m.ports, func(p *port) bool { return !p.readStatus().steppedAt.After(began) }), nil
	}); err != nil {
		return fmt.Errorf("wait for PgBouncer: %w", err)
	}
	return nil
}
