package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/connbudget"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// adoptStopTimeout is how long a server that is being adopted may take to shut down cleanly.
const adoptStopTimeout = time.Minute

// adopter takes over a foreign data directory, that is, one that xpd did not create.
type adopter struct {
	binDir       func() string
	adopt        bool // Options.Adopt: the operator has allowed the adoption
	paths        paths
	owner        userfs.Owner
	data         datadir.Dir
	state        *stateFile
	publisher    *publisher
	userSettings *pgconf.UserSettings
	conf         *configuration
	postmaster   *postmaster.Postmaster
	storage      *storage
	server       *server
	log          *slog.Logger
}

// isForeign reports whether the data directory is still waiting to be adopted. Adoption happens when the controller
// first orders the node to lead (become the primary) or to follow (become a standby).
func (t *adopter) isForeign() bool {
	st := t.state.get()
	neverUsed := st.Adopted == nil && st.Led == 0 && st.Followed == 0
	return t.adopt && neverUsed && exists(t.paths.data)
}

// disableUnitAdvice returns the command that keeps a systemd unit from starting PostgreSQL. Debian's units start at
// every boot, even if disabled, unless start.conf says otherwise. Systemd reads that file on daemon-reload.
func disableUnitAdvice(unit string) string {
	cluster, ok := strings.CutPrefix(strings.TrimSuffix(unit, ".service"), "postgresql@")
	if version, name, found := strings.Cut(cluster, "-"); ok && found {
		return fmt.Sprintf("run: echo manual > /etc/postgresql/%s/%s/start.conf && systemctl daemon-reload", version, name)
	}
	return "run: systemctl disable --now " + unit
}

// checkDataDir checks at startup that the agent can work with the data directory. Most checks apply only to a directory
// outside the default location.
func (t *adopter) checkDataDir(ctx context.Context) error {
	if !t.data.Exists() {
		if err := t.data.ChownMountPoint(); err != nil {
			return fmt.Errorf("cannot give PostgreSQL's OS user ownership of the data directory's mount point: %w", err)
		}
	}
	if err := t.checkWALBlockSize(ctx); err != nil {
		return err
	}
	if t.paths.data == filepath.Join(t.paths.pg, "data") {
		return nil
	}
	if err := t.checkCloneDir(ctx); err != nil {
		return fmt.Errorf("cannot create a directory for clones next to the data directory %s: %w", t.paths.data, err)
	}
	if !t.data.Exists() {
		return nil
	}
	info, err := os.Stat(t.paths.data)
	if err != nil {
		return err
	}
	want := uint32(os.Geteuid()) //nolint:gosec // a user ID fits in uint32
	if t.owner.Credential != nil {
		want = t.owner.Credential.Uid
	}
	if got, ok := info.Sys().(*syscall.Stat_t); ok && got.Uid != want {
		return fmt.Errorf("data directory %s belongs to OS user ID %d, but PostgreSQL would run as user ID %d", t.paths.data, got.Uid, want)
	}
	if _, err := t.owner.ReadFile(filepath.Join(t.paths.data, "PG_VERSION")); err != nil {
		return fmt.Errorf("%s is not a PostgreSQL data directory: %w", t.paths.data, err)
	}
	if !t.isForeign() {
		return nil
	}
	if mounted, err := disk.Mounted(t.paths.data); err != nil || mounted {
		return cmp.Or(err, fmt.Errorf("cannot adopt %s because it is a mount point, which a clone could not replace: "+
			"stop PostgreSQL, move the data into a subdirectory on that disk, and adopt the subdirectory", t.paths.data))
	}
	t.warnAboutData(ctx)
	return nil
}

// checkWALBlockSize rejects foreign data whose WAL the agent would misread. Data without a readable control file is
// left to the other checks.
func (t *adopter) checkWALBlockSize(ctx context.Context) error {
	if !t.isForeign() {
		return nil
	}
	fields, _ := wal.ControlData(ctx, t.owner, t.binDir(), t.paths.data)
	if size := fields["WAL block size"]; size != "" && size != "8192" {
		return fmt.Errorf("data directory %s has WAL blocks of %s bytes, but xpd supports only the default of 8192 bytes: "+
			"first migrate the data to a standard build of PostgreSQL with pg_dumpall or logical replication", t.paths.data, size)
	}
	return nil
}

// checkCloneDir checks that a directory can be created next to the data directory, where clones are built. If xpd runs
// as root, missing permission is only a warning, because the existing data can still be served.
func (t *adopter) checkCloneDir(ctx context.Context) error {
	trial := t.data.SiblingPath("trial")
	err := t.owner.Mkdir(trial)
	switch {
	case err == nil:
		return t.owner.Remove(trial)
	case t.owner.Credential == nil || !errors.Is(err, os.ErrPermission):
		return err
	}
	t.log.WarnContext(ctx, "cannot create clones next to the data directory: make PostgreSQL's OS user the owner of this directory",
		"folder", t.data.StagingParent())
	return nil
}

// warnAboutData logs the weaknesses of an adopted database compared with one that xpd created.
func (t *adopter) warnAboutData(ctx context.Context) {
	out, err := wal.ControlData(ctx, t.owner, t.binDir(), t.paths.data)
	if err != nil {
		t.log.WarnContext(ctx, "cannot read the data directory", "error", err)
		return
	}
	if out["Data page checksum version"] == "0" {
		t.log.WarnContext(ctx, "the data directory to adopt has no data checksums, so disk corruption may go unnoticed; "+
			"enable checksums with pg_checksums while PostgreSQL is stopped")
	}
	if out["wal_level setting"] == "minimal" {
		t.log.WarnContext(ctx, "the data directory to adopt uses wal_level=minimal; xpd will start the server with wal_level=replica and clone its standbys")
	}
	if spaces, err := t.owner.ReadDir(filepath.Join(t.paths.data, "pg_tblspc")); err == nil && len(spaces) > 0 {
		t.log.WarnContext(ctx, "the data directory to adopt has tablespaces; other hosts will clone each tablespace into a subdirectory of the same path")
	}
}

// handleForeignServer handles a running server that xpd did not start. If the data is waiting for adoption, it reports
// the server. If the data already belongs to xpd, it stops the server, which could otherwise accept writes without the
// cluster's consent.
func (t *adopter) handleForeignServer(ctx context.Context) error {
	if !t.isForeign() {
		t.log.ErrorContext(ctx, "stopping a PostgreSQL server that was started outside xpd on xpd's data directory", "error", t.server.stopForeign(ctx))
		return nil
	}
	t.log.InfoContext(ctx, "found a running PostgreSQL server to adopt", "pid", t.postmaster.Server().PID, "unit", t.postmaster.Server().Unit())
	t.warnAboutPort(ctx)
	return t.reportForeign(ctx)
}

// warnAboutPort logs a warning if adoption will change the server's port. Debian gives a non-default port to every
// cluster after the first.
func (t *adopter) warnAboutPort(ctx context.Context) {
	const portLine = 3                                                         // the zero-based line of postmaster.pid that holds the port
	text, _ := t.owner.ReadFile(filepath.Join(t.paths.data, "postmaster.pid")) // the server may have exited
	lines, newPort := strings.Split(string(text), "\n"), strconv.Itoa(t.userSettings.Node().Listen.PGPort)
	if len(lines) > portLine && lines[portLine] != newPort {
		t.log.WarnContext(ctx, "adoption will change PostgreSQL's port, so existing applications will fail to connect; "+
			"to keep the port, specify it in --cluster as NAME=HOST:8300:8400:PORT", "has", lines[portLine], "gets", newPort)
	}
}

// reportForeign publishes the state of a foreign server. The agent cannot log in to that server, so it reads the
// server's files.
func (t *adopter) reportForeign(ctx context.Context) error {
	t.reportAdoptionBudget()
	s := t.postmaster.Server()
	if s == nil {
		_, err := t.server.findServer(ctx) // the server's owner may have restarted it
		return err
	}
	d, err := t.storage.inspect(ctx)
	if err != nil {
		return err
	}
	t.publisher.mu.Lock()
	defer t.publisher.mu.Unlock()
	if t.postmaster.Server() != s || !s.Foreign {
		return nil
	}
	t.publisher.publishLocked(func(r *pgcluster.Report) {
		r.Process, r.Role, r.SystemID, r.Lineage = pgcluster.ProcessForeign, d.role, d.control.SystemID, d.lineage
		r.Position, r.PositionKnown = pgcluster.Position{Timeline: d.position.Timeline}, false
	})
	return nil
}

// stopForeign stops a server that something other than xpd started on the agent's data. It always returns an error,
// which explains how to prevent a recurrence.
func (sv *server) stopForeign(ctx context.Context) error {
	s := sv.postmaster.Server()
	if s == nil {
		return postmaster.ErrExited
	}
	advice := "find out which user or program started the server"
	if unit := s.Unit(); unit != "" {
		advice = disableUnitAdvice(unit)
	}
	if err := sv.stop(ctx, fastStopTimeout); err != nil {
		return err
	}
	return fmt.Errorf("xpd stopped a PostgreSQL server on %s because xpd had not started it; %s", sv.paths.data, advice)
}

// adoptIfNeeded adopts a foreign data directory when the first order arrives. For a lead order, it also creates the agent's
// superuser role while the server is stopped. It is idempotent.
func (t *adopter) adoptIfNeeded(ctx context.Context, o pgcluster.Order) error {
	if t.isForeign() {
		if err := t.adoptData(ctx, o); err != nil {
			return fmt.Errorf("adopt %s: %w", t.paths.data, err)
		}
	}
	ad := t.state.get().Adopted
	if ad == nil || ad.Roles || o.Kind != pgcluster.OrderLead || t.postmaster.Server() != nil {
		return nil
	}
	if err := t.createAdminRole(ctx); err != nil {
		return fmt.Errorf("adopt %s: %w", t.paths.data, err)
	}
	return nil
}

// adoptData stops the foreign server and saves its configuration in the agent's state. Afterwards, the data directory
// belongs to xpd.
func (t *adopter) adoptData(ctx context.Context, o pgcluster.Order) error {
	d, err := t.storage.inspect(ctx)
	if err != nil {
		return err
	}
	switch {
	case o.Kind != pgcluster.OrderLead && o.Kind != pgcluster.OrderFollow:
		return fmt.Errorf("the first order for an adopted node must be lead or follow, but is %q", o.Kind)
	case o.Kind == pgcluster.OrderLead && d.role != pgcluster.RolePrimary:
		return errors.New("the data directory belongs to a standby: adopt its primary first")
	case o.SystemID != "" && d.control.SystemID != o.SystemID:
		return fmt.Errorf("%w: this node has system identifier %s, but the cluster has %s", pgcluster.ErrWrongSystem, d.control.SystemID, o.SystemID)
	}
	foreign := t.describeForeign()
	ad := foreign.Read(ctx, t.log)
	ad.Settings[connbudget.Max] = strconv.Itoa(t.userSettings.PlanAdoptionBudget(foreign).Adopted)
	ad.Roles = o.Kind == pgcluster.OrderFollow // a standby replicates the roles from the primary
	t.publisher.setStep("stopping PostgreSQL for adoption")
	if err := t.checkOrphans(ctx); err != nil {
		return err
	}
	// Store the adopted configuration in the data directory, so that clones inherit it. The write also proves that the
	// disk has free space.
	if err := ad.WriteForClones(t.owner); err != nil {
		return err
	}
	// Depending on the host's options, MarkPrograms writes a marker file that makes the node ignore cluster-wide settings that run
	// code, such as archive_command. Skip the marker if the node joins a cluster that already has such settings.
	if len(t.userSettings.ClusterPrograms()) == 0 {
		if err := t.userSettings.MarkPrograms(t.paths.data); err != nil {
			return err
		}
	}
	if s := t.postmaster.Server(); s != nil {
		if unit := s.Unit(); unit != "" {
			t.log.WarnContext(ctx, "systemd may start PostgreSQL again unless you disable its unit", "unit", unit, "how", disableUnitAdvice(unit))
		}
	}
	if err := t.server.stop(ctx, adoptStopTimeout); err != nil {
		return err
	}
	if err := t.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if d.role == pgcluster.RoleStandby {
		if err := t.server.slotManager.slots.RemovePatroniCopies(ctx); err != nil {
			return err
		}
	}
	if err := t.userSettings.CleanSystem(); err != nil {
		return err
	}
	_, err = t.state.save(func(s *savedState) {
		s.Adopted = ad
		s.Settings = pgconf.Detached()
	})
	if err != nil {
		return err
	}
	t.log.InfoContext(ctx, "adopted a data directory", "data", t.paths.data, "role", string(d.role),
		"settings", len(ad.Settings), "hba_rules", len(ad.HBA), "max_connections", ad.Settings[connbudget.Max])
	// The old value is removed only now, because a repeated attempt would need that value for the budget.
	return errors.Join(t.userSettings.ResetSystemMaxConnections(), t.userSettings.Validate(ctx))
}

// describeForeign returns what is needed to read the configuration of the server that is to be adopted.
func (t *adopter) describeForeign() pgconf.Foreign {
	foreign := pgconf.Foreign{Data: t.paths.data, Version: t.userSettings.Node().Version, Owner: t.owner}
	if s := t.postmaster.Server(); s != nil {
		foreign.PID = s.PID
		foreign.Command, _ = s.CommandLine() // without the command line, the files are used
	}
	return foreign
}

// checkOrphans returns an error if PostgreSQL processes use the foreign data but there is no postmaster to stop
// cleanly. The agent must not kill those processes.
func (t *adopter) checkOrphans(ctx context.Context) error {
	if found, err := t.server.findServer(ctx); found || err != nil {
		return err
	}
	pids, err := t.postmaster.Processes()
	if err != nil {
		return err
	}
	for _, pid := range pids {
		if t.postmaster.UsesData(pid) {
			return fmt.Errorf("PostgreSQL process %d uses the data directory, but postmaster.pid names no running server: stop the process first", pid)
		}
	}
	return nil
}

// isForeign reports whether the running server was started by something other than xpd.
func (sv *server) isForeign() bool {
	s := sv.postmaster.Server()
	return s != nil && s.Foreign
}

// handleForeignExit reports the exit of a server that the agent has not adopted. The server's owner may restart it at
// any time.
func (sv *server) handleForeignExit(ctx context.Context) {
	d, err := sv.storage.inspect(ctx)
	sv.refreshStopped(ctx, err == nil && !d.control.Clean(), "")
}
