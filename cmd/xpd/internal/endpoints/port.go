package endpoints

import (
	"context"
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
	idleInterval  = 250 * time.Millisecond
	busyInterval  = 5 * time.Millisecond // while clients wait for an event that does not change the Raft state
	statsInterval = 2 * time.Second
	// crashGrace lets the connections of a crashed PostgreSQL close by themselves, which spares the idle clients.
	crashGrace    = 100 * time.Millisecond
	maxRetryDelay = 5 * time.Second
)

// port steers the PgBouncer of one endpoint.
type port struct {
	manager *Manager
	kind    pgcluster.EndpointKind
	number  int
	catalog *catalogWatcher
	log     *slog.Logger

	// Only run uses these fields.
	router     *router
	pgbouncer  *pgbouncer // nil while the port is closed
	target     target
	drainEpoch uint64 // the epoch that follows the last drain
	drainUntil time.Time
	retryDelay time.Duration
	retryAt    time.Time
	statsAt    time.Time

	mu     sync.Mutex
	status portStatus
}

func newPort(m *Manager, kind pgcluster.EndpointKind, number int, catalog *catalogWatcher) *port {
	o := m.options
	address := net.JoinHostPort(o.Self.Host, strconv.Itoa(number))
	return &port{
		manager: m, kind: kind, number: number, catalog: catalog,
		log: o.Logger.With("endpoint", kind), router: newRouter(kind, o.Self.ID, o.MaxLag),
		status: portStatus{Endpoint: pgcluster.Endpoint{Kind: kind, Address: address, State: pgcluster.EndpointClosed}, since: time.Now()},
	}
}

func (p *port) run(ctx context.Context) {
	defer p.shutDown(context.WithoutCancel(ctx))
	for {
		observation, changed := p.manager.options.Observe()
		r := p.router.chooseRoute(observation)
		p.catalog.followRoute(r)
		err := p.applyRoute(ctx, r)
		if ctx.Err() != nil {
			return
		}
		if err != nil { // PgBouncer's state is unknown, so start over.
			p.log.WarnContext(ctx, "closed an endpoint after an error, will retry", "error", err)
			p.manager.metrics.failures.WithLabelValues(string(p.kind)).Inc()
			p.stopPgBouncer(ctx)
			p.retryDelay = backoff.Next(p.retryDelay, idleInterval, maxRetryDelay)
			p.retryAt = time.Now().Add(p.retryDelay)
		}
		p.publishStatus(ctx, r, err)
		interval := idleInterval
		if p.pgbouncer != nil && p.pgbouncer.paused && time.Since(p.readStatus().since) < maxDrainTimeout {
			interval = busyInterval
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-poll.Tick(interval):
		}
	}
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
		err = p.serveTarget(ctx, r.target)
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
	return p.collectStats(ctx)
}

func (p *port) serveTarget(ctx context.Context, t target) error {
	access, _ := p.catalog.currentAccess() // Manager.Findings reports the error.
	if access == nil || p.kind == pgcluster.EndpointStandby && !t.equal(p.target) {
		p.stopPgBouncer(ctx)
	}
	if access == nil || time.Now().Before(p.retryAt) {
		return nil
	}
	s := settings{host: t.member.Host, port: t.member.PGPort, hba: access.hba, users: access.users}
	if store := p.manager.options.Certs; store != nil {
		ca, keyPair := store.PEM()
		s.ca, s.keyPair = string(ca), string(keyPair)
	}
	if p.pgbouncer == nil {
		b := &pgbouncer{options: &p.manager.options, kind: p.kind, port: p.number, onLog: func(line string) { p.forwardLog(ctx, line) }}
		if err := b.start(ctx, s); err != nil {
			return err
		}
		p.pgbouncer, p.target, p.retryDelay = b, t, 0
	}
	// After a drain, the old primary itself ends the remaining transactions, and no other client is affected.
	if !t.equal(p.target) && t.epoch != p.drainEpoch {
		if err := p.pgbouncer.dropServers(ctx, crashGrace); err != nil {
			return err
		}
	}
	p.target = t
	return p.pgbouncer.serve(ctx, s)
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
		p.pgbouncer = nil
	}
}

// forwardLog copies a line of PgBouncer's log to xpd's log, and records logins that PostgreSQL's rules have rejected.
func (p *port) forwardLog(ctx context.Context, line string) {
	level := slog.LevelWarn
	if strings.HasPrefix(line, "LOG ") {
		level = slog.LevelDebug
	}
	p.log.Log(ctx, level, "message from PgBouncer", "text", line)
	if refusal, ok := strings.CutPrefix(line, "WARNING server login failed: FATAL "); ok && strings.Contains(refusal, "pg_hba.conf") {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.status.refusal, p.status.refusedAt = refusal, time.Now()
	}
}
