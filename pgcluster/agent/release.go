package agent

import (
	"context"
	"errors"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/release"
)

// Release tells the agent that the cluster has ended. If this node is primary, the agent restarts PostgreSQL as a plain server.
// Otherwise, the agent stops PostgreSQL. The agent executes no more orders, even after a restart. Release returns immediately, and
// Report.Release shows the progress.
func (a *Agent) Release(primary pgcluster.NodeID) {
	select {
	case a.releases <- primary:
	default: // Run has already been notified
	}
}

// runRelease does this node's part of a release, and then waits until ctx ends. No other loop of the agent may be running.
func (a *Agent) runRelease(ctx context.Context, primary pgcluster.NodeID) {
	if a.postmaster.Server() == nil {
		a.server.refreshStopped(ctx, false, "")
	}
	for !a.state.get().Release.Done {
		err := a.attemptRelease(ctx, primary)
		if err == nil || ctx.Err() != nil {
			break
		}
		if err.Error() != a.publisher.Report().Release.Error {
			a.log.ErrorContext(ctx, "cannot complete the release, will retry", "error", err)
		}
		a.publisher.publish(func(r *pgcluster.Report) { r.Release.Error = err.Error() })
		select {
		case <-ctx.Done():
			return
		case <-time.After(maintenanceInterval):
		}
	}
	if a.state.get().Release.Done {
		a.log.WarnContext(ctx, "the cluster was released, so xpd no longer manages PostgreSQL: stop and disable xpd", "released", primary)
	}
	<-ctx.Done()
}

func (a *Agent) attemptRelease(ctx context.Context, primary pgcluster.NodeID) error {
	dir := release.Dir{Path: a.paths.data, Owner: a.owner}
	if !a.state.get().Release.Configured {
		if err := a.stopForRelease(ctx, primary); err != nil {
			return err
		}
	}
	if primary == a.self {
		// Applications can connect before the cleanup, so a slow or failing cleanup causes no downtime.
		for _, step := range []func(context.Context, release.Dir) error{a.configurePlain, a.startPlain, a.cleanCatalog} {
			if err := step(ctx, dir); err != nil {
				return err
			}
		}
		if err := errors.Join(dir.Finish(), a.runPGCtl(ctx, "reload")); err != nil {
			return err
		}
	}
	_, err := a.state.save(func(s *savedState) { s.Release.Done = true })
	return err
}

// stopForRelease records the release and shuts the server down.
func (a *Agent) stopForRelease(ctx context.Context, primary pgcluster.NodeID) error {
	_, err := a.state.save(func(s *savedState) {
		s.Released, s.Release.DataDir, s.Release.BinDir = primary, a.paths.data, a.binaries.dir()
	})
	if err != nil {
		return err
	}
	if _, err := a.server.findServer(ctx); err != nil {
		return err
	}
	if err := a.server.stop(ctx, adoptStopTimeout); err != nil {
		return err
	}
	return errors.Join(a.postmaster.KillOrphans(ctx), a.postmaster.RemoveLocks())
}

// configurePlain writes the configuration files once, so that an operator can correct them if the server does not start.
func (a *Agent) configurePlain(ctx context.Context, dir release.Dir) error {
	if a.state.get().Release.Configured {
		return nil
	}
	if err := a.userSettings.Validate(ctx); err != nil {
		return err
	}
	if err := a.conf.write(); err != nil { // The copies of the certificates may not have survived a power failure.
		return err
	}
	plain, err := a.conf.files.Plain(a.userSettings.Node(), a.userSettings.AdoptedWithValidRules())
	if err != nil {
		return err
	}
	if err := dir.WriteConfig(plain); err != nil {
		return err
	}
	_, err = a.state.save(func(s *savedState) { s.Release.Configured = true })
	return err
}

// startPlain starts the server with pg_ctl, which detaches the server from xpd.
func (a *Agent) startPlain(ctx context.Context, _ release.Dir) error {
	if pids, err := a.postmaster.Processes(); err != nil || len(pids) > 0 {
		return err
	}
	if err := a.postmaster.RemoveLocks(); err != nil {
		return err
	}
	if err := a.runPGCtl(ctx, "start", "--log=log/postgres.log"); err != nil {
		return errors.Join(err, errors.New("the log is "+a.paths.serverLog()))
	}
	return nil
}

func (a *Agent) runPGCtl(ctx context.Context, args ...string) error {
	return a.leader.tools.runTool(ctx, "", "pg_ctl", append(args, "--pgdata="+a.paths.data)...)
}

// cleanCatalog removes xpd's slots and roles from the plain server.
func (a *Agent) cleanCatalog(ctx context.Context, dir release.Dir) error {
	plain := &dialer{sockets: dir.SocketDir(), port: a.dialer.port, version: a.dialer.version}
	conn, err := plain.connect(ctx)
	if release.IsRoleMissing(err) && a.state.get().Release.Superuser != "" {
		return nil // An earlier attempt removed the roles.
	}
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	catalog := release.Catalog{Conn: conn, WithDatabase: plain.withDatabase}
	superuser, renamed, err := catalog.ChooseSuperuser(ctx)
	if err != nil {
		return err
	}
	if superuser != a.state.get().Release.Superuser {
		if err := a.setUpSuperuser(ctx, dir, superuser, renamed); err != nil {
			return err
		}
	}
	if err := catalog.DropSlots(ctx); err != nil {
		return err
	}
	return catalog.RemoveRoles(ctx, superuser)
}

// setUpSuperuser loads the superuser's pg_hba.conf rules, and records the superuser's name. It runs before the role is renamed.
func (a *Agent) setUpSuperuser(ctx context.Context, dir release.Dir, superuser string, renamed bool) error {
	if renamed {
		if err := dir.RejectOverTCP(superuser); err != nil {
			return err
		}
	}
	if err := errors.Join(dir.AdmitSuperuser(superuser), a.runPGCtl(ctx, "reload")); err != nil {
		return err
	}
	_, err := a.state.save(func(s *savedState) { s.Release.Superuser = superuser })
	return err
}
