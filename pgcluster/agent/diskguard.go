package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/diskguard"
)

// diskGuard restricts the clients of a primary while disk space is low, as package diskguard decides. The restriction is not
// saved, because a restarted agent derives it again from the disks.
type diskGuard struct {
	standbys  func() ([]pgcluster.Report, bool) // Options.Standbys
	publisher *publisher
	conf      *configuration
	storage   *storage
	work      *workSession // not shared with the reconcile loop
	log       *slog.Logger

	guard   diskguard.Guard
	applied diskguard.Level // the level that the server has loaded
	since   time.Time       // when every session had been signaled to load that level, by the server's clock
}

func (p *components) makeDiskGuard(o Options) *diskGuard {
	return &diskGuard{
		standbys: o.Standbys, publisher: p.publisher, conf: p.conf, storage: p.storage, log: o.Logger,
		work: &workSession{open: p.dialer.connect, server: p.postmaster.Server, reloadRequested: &p.conf.reloadRequested},
	}
}

// restrictForDisk returns s with the restriction of the given diskguard.Level.
func restrictForDisk(s settings, level int32) settings {
	s.Writable = s.Writable && diskguard.Level(level) == diskguard.Off
	s.Locked = s.Locked || diskguard.Level(level) == diskguard.Locked
	return s
}

// run keeps the restriction up to date until ctx ends. A primary that restarts keeps its restriction.
func (g *diskGuard) run(ctx context.Context) {
	if g.standbys == nil {
		return
	}
	defer g.work.disconnect(ctx)
	lastError := ""
	for {
		r := g.publisher.Report()
		interval := diskguard.Interval(r.Disks, diskInterval)
		switch srv := g.conf.server(); {
		case r.Role != pgcluster.RolePrimary:
			g.reset(ctx)
		case srv != nil && !srv.Stopping() && r.Running() && r.Open != 0:
			standbys, optional := g.standbys()
			for _, s := range standbys {
				interval = diskguard.Interval(s.Disks, interval)
			}
			r.Disks = g.storage.disks()
			text := ""
			if err := g.enforce(ctx, g.guard.Update(r, standbys, optional)); err != nil && ctx.Err() == nil {
				if text = err.Error(); text != lastError {
					g.log.WarnContext(ctx, "cannot update the restriction of writes for low disk space, will retry", "error", err)
				}
			}
			lastError = text
		}
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(interval):
		}
	}
}

// reset removes the restriction from a node that is no longer a primary.
func (g *diskGuard) reset(ctx context.Context) {
	g.guard, g.applied = diskguard.Guard{}, diskguard.Off
	g.publisher.health.restriction.reset()
	g.work.disconnect(ctx)
	if g.conf.diskLevel.Swap(int32(diskguard.Off)) != int32(diskguard.Off) {
		g.conf.requestRewrite()
	}
}

// enforce applies and reports v, and terminates the sessions that the configuration alone does not stop.
func (g *diskGuard) enforce(ctx context.Context, v diskguard.Verdict) error {
	if v.Level != diskguard.Off {
		g.report(v.Refusal)
	}
	if v.Level != g.applied || int32(v.Level) != g.conf.diskLevel.Load() {
		if err := g.applyLevel(ctx, v.Level); err != nil {
			return err
		}
		if v.Level == diskguard.Off {
			g.log.InfoContext(ctx, "clients can write again, because there is enough disk space")
		} else {
			g.log.WarnContext(ctx, "restricted clients to keep the disks from filling up", "reason", v.Refusal.Error)
		}
	}
	if v.Level == diskguard.Off {
		g.publisher.health.restriction.reset()
		g.work.disconnect(ctx)
		return nil
	}
	return g.terminateWriters(ctx)
}

// report publishes the restriction. Its duration starts again when Refusal.Disk changes, so that a switchover needs a standby that
// has had ample space for some time. A standby can free the space of a dropped table a moment before the primary does.
func (g *diskGuard) report(r pgcluster.Refusal) {
	restriction := &g.publisher.health.restriction
	if last := restriction.current(); last != nil && last.Disk != r.Disk {
		restriction.reset()
	}
	restriction.record(r)
}

// applyLevel writes the configuration files for level, and waits until the server has loaded them.
func (g *diskGuard) applyLevel(ctx context.Context, level diskguard.Level) error {
	g.conf.diskLevel.Store(int32(level))
	err := g.conf.apply(func(*settings) {})
	if errors.Is(err, unix.ENOSPC) {
		g.storage.freeReserve(ctx)
		err = g.conf.apply(func(*settings) {})
	}
	if err != nil {
		return err
	}
	g.work.disconnect(ctx) // the postmaster signals all existing sessions before it starts a new one
	if err := g.work.awaitReload(ctx); err != nil {
		return err
	}
	if err := g.work.queryRow(ctx, "SELECT clock_timestamp()", &g.since); err != nil {
		return fmt.Errorf("read the server's clock: %w", err)
	}
	g.applied = level
	return nil
}

// terminateWritersSQL terminates sessions for the level that took effect at $1. $2 is true for diskguard.Locked, $3 is AdminRole
// and $4 is ServiceRole.
//
// Under diskguard.ReadOnly, it terminates the applications' older transactions that have written or that use temporary files. A
// newer transaction writes only on explicit request, which is how an operator drops data. Under diskguard.Locked, it terminates
// all older transactions, and all sessions that could no longer log in.
//
// A commit that waits for a standby is never terminated, because its rows would become visible before they are replicated.
const terminateWritersSQL = `
WITH found AS MATERIALIZED (
	SELECT pid, usename, datname, application_name, coalesce(xact_start, now()) AS began
	FROM pg_stat_activity, LATERAL (SELECT xact_start IS NOT NULL AND least(xact_start, query_start) < $1) AS t (older)
	WHERE backend_type = 'client backend' AND wait_event IS DISTINCT FROM 'SyncRep'
	  AND (usename, application_name) IS DISTINCT FROM ($3, 'xpd_agent')
	  AND CASE WHEN $2 THEN older OR client_addr IS NOT NULL AND usename <> $3
	      ELSE older AND usename <> $4 AND (backend_xid IS NOT NULL
	           OR pid::text IN (SELECT substring(name FROM '^pgsql_tmp([0-9]+)') FROM pg_ls_tmpdir())) END)
SELECT pid, coalesce(usename, ''), coalesce(datname, ''), application_name, extract(epoch FROM now() - began)::int
FROM found WHERE pg_terminate_backend(pid) ORDER BY began`

func (g *diskGuard) terminateWriters(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := g.work.connection(ctx)
	if err != nil {
		return err
	}
	rows, _ := conn.Query(ctx, terminateWritersSQL, g.since, g.applied == diskguard.Locked, AdminRole, ServiceRole) // CollectRows returns the error
	sessions, err := pgx.CollectRows(rows, describeSession)
	if err != nil {
		return fmt.Errorf("terminate the sessions that write: %w", err)
	}
	if len(sessions) > 0 {
		g.guard.Rebase()
		g.log.WarnContext(ctx, "terminated sessions, because disk space is low", "count", len(sessions), "oldest", sessions[:min(len(sessions), maxListedSessions)])
	}
	return nil
}
