package endpoints

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	idleInterval = 250 * time.Millisecond
	busyInterval = 5 * time.Millisecond // while clients wait for an event that does not change the Raft state
	// crashGrace lets the connections of a crashed PostgreSQL close by themselves, which spares the idle clients.
	crashGrace    = 100 * time.Millisecond
	maxRetryDelay = 5 * time.Second
	stableAfter   = 30 * time.Second // A PgBouncer that has run this long is not in a crash loop.
)

// port steers the PgBouncer of one endpoint.
type port struct {
	manager *Manager
	kind    pgcluster.EndpointKind
	number  int
	catalog *catalogWatcher
	log     *slog.Logger
	wakeup  wakeup

	// Only run uses these fields.
	router     *router
	pgbouncer  *pgbouncer // nil while the port is closed
	target     target
	drainEpoch uint64 // the epoch that follows the last drain
	drainUntil time.Time
	retryDelay time.Duration
	retryAt    time.Time
	statsAt    time.Time
	peers      peerList
	pools      []pool               // as of the last step
	versions   sessionVersions      // the versions that the server sessions have
	saturated  map[string]bool      // the roles that use up their connection limit on this port
	fullRoles  map[string]time.Time // the roles that have reached their client limit, and when
	// leftBehind lists the server connections that remain on earlier standbys.
	leftBehind map[serverID]pgcluster.NodeID

	mu     sync.Mutex
	status portStatus
}

func newPort(m *Manager, kind pgcluster.EndpointKind, number int, catalog *catalogWatcher) *port {
	o := m.options
	address := net.JoinHostPort(o.Self.Host, strconv.Itoa(number))
	return &port{
		manager: m, kind: kind, number: number, catalog: catalog, wakeup: newWakeup(),
		log: o.Logger.With("endpoint", kind), router: newRouter(kind, o.Self.ID, o.MaxLag),
		status: portStatus{Endpoint: pgcluster.Endpoint{Kind: kind, Address: address, State: pgcluster.EndpointClosed}, since: time.Now()},
	}
}

func (p *port) run(ctx context.Context) {
	defer p.shutDown(context.WithoutCancel(ctx))
	for {
		began := time.Now()
		observation, changed := p.manager.options.Observe()
		p.peers = listPeers(observation, p.kind, p.manager.options.Self.ID)
		r := p.router.chooseRoute(observation)
		p.catalog.followRoute(r)
		err := p.applyRoute(ctx, r)
		if ctx.Err() != nil {
			return
		}
		if err != nil { // PgBouncer's state is unknown, so start over.
			p.log.WarnContext(ctx, "closed an endpoint after an error, will retry", "error", err)
			p.manager.metrics.failures.WithLabelValues(string(p.kind)).Inc()
			p.delayRestart(time.Now())
			p.stopPgBouncer(ctx)
		}
		p.publishStatus(ctx, r, err)
		p.publishPools(began)
		interval := idleInterval
		if p.pgbouncer != nil && p.pgbouncer.paused && time.Since(p.readStatus().since) < maxDrainTimeout {
			interval = busyInterval
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-p.wakeup:
		case <-poll.Tick(interval):
		}
	}
}

// delayRestart backs off after a failure, unless PgBouncer had been running for a while.
func (p *port) delayRestart(now time.Time) {
	if p.pgbouncer != nil && now.Sub(p.pgbouncer.startedAt) >= stableAfter {
		p.retryDelay = 0
	}
	p.retryDelay = backoff.Next(p.retryDelay, idleInterval, maxRetryDelay)
	p.retryAt = now.Add(p.retryDelay)
}

func (p *port) applyRoute(ctx context.Context, r route) error {
	if p.pgbouncer != nil {
		if err := p.pgbouncer.checkRunning(); err != nil {
			return err
		}
	}
	var err error
	switch {
	case r.action == actionServe:
		return p.serveTarget(ctx, r)
	case r.action == actionDrain:
		err = p.drainTransactions(ctx, r.nextEpoch)
	case r.action == actionClose || p.pgbouncer == nil:
		p.stopPgBouncer(ctx)
	case r.action == actionHold:
		err = p.pgbouncer.pause(ctx, loginTimeout)
	case r.action == actionAbort:
		err = p.pgbouncer.dropServers(ctx, crashGrace)
	}
	if err != nil {
		return err
	}
	if time.Since(p.statsAt) < idleInterval {
		return nil
	}
	return p.readPools(ctx)
}

func (p *port) serveTarget(ctx context.Context, r route) error {
	// The versions are read before the pools, so that a pool that is missing from the list is not outdated.
	versions, t := p.readVersions(), r.target
	stranded, err := p.hasStrandedSessions(ctx, r)
	if err != nil {
		return err
	}
	if versions.catalog == nil || stranded {
		p.stopPgBouncer(ctx)
	}
	if versions.catalog == nil || time.Now().Before(p.retryAt) {
		return nil
	}
	if p.pgbouncer == nil {
		if err := p.startPgBouncer(ctx, t, versions); err != nil {
			return err
		}
	}
	// After a drain, the old primary itself ends the remaining transactions, and no other client is affected.
	if p.kind != pgcluster.EndpointStandby && !t.equal(p.target) && t.epoch != p.drainEpoch {
		if err := p.pgbouncer.dropServers(ctx, crashGrace); err != nil {
			return err
		}
	}
	if err := p.readPools(ctx); err != nil {
		return err
	}
	b, previous, refused := p.pgbouncer, p.target, p.listRefusedPools()
	outdated := p.listOutdated(versions, refused)
	p.target, p.versions = t, versions
	p.updateFullRoles(versions.catalog)
	if err := b.serve(ctx, p.buildSettings(b.program, t, versions.catalog), outdated); err != nil {
		return err
	}
	if p.kind == pgcluster.EndpointPooled {
		return errors.Join(b.setPausedDatabases(ctx, p.manager.listPausedDatabases(time.Now())), p.watchSchemas(ctx))
	}
	return errors.Join(b.setShortWait(ctx, len(refused) > 0), p.recordSessionsLeftOn(ctx, previous))
}

func (p *port) startPgBouncer(ctx context.Context, t target, versions sessionVersions) error {
	program, err := FindProgram(ctx, p.manager.options.Program)
	if err != nil {
		return err
	}
	b := &pgbouncer{options: &p.manager.options, program: program, kind: p.kind, port: p.number, onLog: func(line string) { p.forwardLog(ctx, line) }}
	if err := b.start(ctx, p.buildSettings(program, t, versions.catalog)); err != nil {
		return err
	}
	p.pgbouncer, p.target, p.versions = b, t, versions
	return nil
}

func (p *port) buildSettings(program Program, t target, c *catalog) settings {
	s := settings{
		host: t.member.Host, port: t.member.PGPort, users: c.access.users, hba: p.rejectFullRoles(program) + c.access.hba,
		limits: p.computeLimits(program, c), peers: p.peers,
	}
	if store := p.manager.options.Certs; store != nil {
		ca, keyPair := store.PEM()
		s.ca, s.keyPair = string(ca), string(keyPair)
	}
	return s
}

// drainTransactions pauses the port. The pooled port confirms the drain once no transaction runs or the timeout has passed.
func (p *port) drainTransactions(ctx context.Context, nextEpoch uint64) error {
	var running []consoleRow
	if p.pgbouncer != nil {
		err := p.pgbouncer.pause(ctx, loginTimeout)
		if err == nil {
			running, err = p.pgbouncer.awaitServers(ctx, "active", 0)
		}
		if err != nil {
			return err
		}
	}
	if p.drainEpoch != nextEpoch {
		p.drainEpoch, p.drainUntil = nextEpoch, time.Now().Add(p.manager.options.DrainTimeout)
	}
	if p.kind != pgcluster.EndpointPooled || len(running) > 0 && time.Now().Before(p.drainUntil) {
		return nil
	}
	if p.manager.confirmDrain(nextEpoch) && len(running) > 0 {
		p.log.WarnContext(ctx, "transactions did not finish within --endpoint-drain and will be aborted", "transactions", len(running))
		p.manager.metrics.undrained.Add(float64(len(running)))
	}
	return nil
}

// shutDown lets pooled transactions finish, and closes the port.
func (p *port) shutDown(ctx context.Context) {
	if p.pgbouncer != nil && p.kind == pgcluster.EndpointPooled && p.pgbouncer.pause(ctx, 0) == nil {
		_, _ = p.pgbouncer.awaitServers(ctx, "active", p.manager.options.DrainTimeout) // The port closes in any case.
	}
	p.stopPgBouncer(ctx)
}

func (p *port) stopPgBouncer(ctx context.Context) {
	if p.pgbouncer != nil {
		p.pgbouncer.stop(ctx)
		p.pgbouncer, p.pools, p.fullRoles, p.leftBehind = nil, nil, nil, nil
	}
	if p.kind == pgcluster.EndpointPooled {
		p.manager.schemas.watch(nil)
	}
}

// forwardLog copies a line of PgBouncer's log to xpd's log, and records logins that PostgreSQL has rejected.
func (p *port) forwardLog(ctx context.Context, line string) {
	level := slog.LevelWarn
	if strings.HasPrefix(line, "LOG ") {
		level = slog.LevelDebug
	}
	p.log.Log(ctx, level, "message from PgBouncer", "text", line)
	_, refusal, refused := strings.Cut(line, "login failed: FATAL")
	refusal = strings.TrimLeft(refusal, ": ")
	if !refused || strings.HasPrefix(refusal, "the database system is") { // A start or a shutdown is worth waiting for.
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status.loginFailedAt = time.Now(); strings.Contains(refusal, "pg_hba.conf") {
		p.status.refusal, p.status.refusedAt = refusal, time.Now()
	}
}
