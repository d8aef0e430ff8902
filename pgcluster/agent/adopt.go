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
	binDir     func() string
	adopt      bool
	paths      paths
	owner      userfs.Owner
	data       datadir.Dir
	state      *stateFile
	publisher  *publisher
	choices    *pgconf.Choices
	conf       *configuration
	postmaster *postmaster.Postmaster
	storage    *storage
	server     *server
	log        *slog.Logger
}

// isForeign reports whether the data directory is still waiting to be adopted by the first lead or follow order.
func (t *adopter) isForeign() bool {
	st := t.state.get()
	return t.adopt && st.Adopted == nil && st.Led == 0 && st.Followed == 0 && exists(t.paths.data)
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
		if err := t.data.OwnMount(); err != nil {
			return fmt.Errorf("use the disk of the data: %w", err)
		}
	}
	if err := t.checkWALBlockSize(ctx); err != nil {
		return err
	}
	if t.paths.data == filepath.Join(t.paths.pg, "data") {
		return nil
	}
	if err := t.checkCloneDir(ctx); err != nil {
		return fmt.Errorf("no room for clones beside %s: %w", t.paths.data, err)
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
		return fmt.Errorf("%s belongs to the OS user with id %d, PostgreSQL would run as %d", t.paths.data, got.Uid, want)
	}
	if _, err := t.owner.ReadFile(filepath.Join(t.paths.data, "PG_VERSION")); err != nil {
		return fmt.Errorf("%s is no data directory: %w", t.paths.data, err)
	}
	if !t.isForeign() {
		return nil
	}
	if fixed, err := disk.Mounted(t.paths.data); err != nil || fixed {
		return cmp.Or(err, fmt.Errorf("a disk is mounted at %s itself, where no clone could take its place: "+
			"stop PostgreSQL, move the data into a folder on that disk, and adopt that", t.paths.data))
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
		return fmt.Errorf("%s has WAL in blocks of %s bytes, and xpd reads only the usual 8192: "+
			"move the data to an ordinary build of PostgreSQL first, by pg_dumpall or logical replication", t.paths.data, size)
	}
	return nil
}

// checkCloneDir checks that a directory can be created next to the data directory, where clones are built. If xpd runs
// as root, missing permission is only a warning, because the existing data can still be served.
func (t *adopter) checkCloneDir(ctx context.Context) error {
	trial := t.data.Beside("trial")
	err := t.owner.Mkdir(trial)
	switch {
	case err == nil:
		return t.owner.Remove(trial)
	case t.owner.Credential == nil || !errors.Is(err, os.ErrPermission):
		return err
	}
	t.log.WarnContext(ctx, "no clone can be made beside the data: give the folder to PostgreSQL's user", "folder", t.data.Above())
	return nil
}

// warnAboutData logs the weaknesses of an adopted database compared with one that xpd created.
func (t *adopter) warnAboutData(ctx context.Context) {
	out, err := wal.ControlData(ctx, t.owner, t.binDir(), t.paths.data)
	if err != nil {
		t.log.WarnContext(ctx, "data directory not readable", "error", err)
		return
	}
	if out["Data page checksum version"] == "0" {
		t.log.WarnContext(ctx, "the data to adopt has no checksums: a broken disk may go unnoticed; pg_checksums adds them while PostgreSQL is stopped")
	}
	if out["wal_level setting"] == "minimal" {
		t.log.WarnContext(ctx, "the data to adopt was written with wal_level minimal; xpd starts it with replica, and its standbys are cloned")
	}
	if spaces, err := t.owner.ReadDir(filepath.Join(t.paths.data, "pg_tblspc")); err == nil && len(spaces) > 0 {
		t.log.WarnContext(ctx, "the data to adopt has tablespaces: copies go into folders of their own in the same paths on the other hosts")
	}
}

// handleForeignServer handles a running server that xpd did not start. If the data is waiting for adoption, it reports
// the server. If the data already belongs to xpd, it stops the server, which would ignore epochs.
func (t *adopter) handleForeignServer(ctx context.Context) error {
	if !t.isForeign() {
		t.log.ErrorContext(ctx, "stopped a PostgreSQL on xpd's data", "error", t.server.stopForeign(ctx))
		return nil
	}
	t.log.InfoContext(ctx, "found a PostgreSQL to adopt", "pid", t.postmaster.Server().PID, "unit", t.postmaster.Server().Unit())
	t.warnAboutPort(ctx)
	return t.reportForeign(ctx)
}

// warnAboutPort logs a warning if adoption will change the server's port. Debian gives a non-default port to every
// cluster after the first.
func (t *adopter) warnAboutPort(ctx context.Context) {
	const portLine = 3
	text, _ := t.owner.ReadFile(filepath.Join(t.paths.data, "postmaster.pid")) // the server may have exited
	lines, will := strings.Split(string(text), "\n"), strconv.Itoa(t.choices.Node().Listen.PGPort)
	if len(lines) > portLine && lines[portLine] != will {
		t.log.WarnContext(ctx, "the PostgreSQL to adopt will get another port, where its applications do not find it; "+
			"to keep it, name it in --cluster: NAME=HOST:8300:8400:PORT", "has", lines[portLine], "gets", will)
	}
}

// reportForeign publishes the state of a foreign server. The agent cannot log in to that server, so it reads the
// server's files.
func (t *adopter) reportForeign(ctx context.Context) error {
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
		return postmaster.ErrGone
	}
	how := "find out who did"
	if unit := s.Unit(); unit != "" {
		how = disableUnitAdvice(unit)
	}
	if err := sv.stop(ctx, fastStopTimeout); err != nil {
		return err
	}
	return fmt.Errorf("somebody else had started PostgreSQL on %s, stopped it; %s", sv.paths.data, how)
}

// adoptIfNeeded adopts a foreign data directory when the first order arrives. It is idempotent.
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

func (t *adopter) adoptData(ctx context.Context, o pgcluster.Order) error {
	d, err := t.storage.inspect(ctx)
	if err != nil {
		return err
	}
	switch {
	case o.Kind != pgcluster.OrderLead && o.Kind != pgcluster.OrderFollow:
		return errors.New("the first order must be to lead or to follow")
	case o.Kind == pgcluster.OrderLead && d.role != pgcluster.RolePrimary:
		return errors.New("a standby is adopted after its primary")
	case o.SystemID != "" && d.control.SystemID != o.SystemID:
		return fmt.Errorf("%w: system id %s, ordered %s", pgcluster.ErrWrongSystem, d.control.SystemID, o.SystemID)
	}
	theirs := pgconf.Foreign{Data: t.paths.data, Version: t.choices.Node().Version, Owner: t.owner}
	if s := t.postmaster.Server(); s != nil {
		theirs.PID = s.PID
		theirs.Command, _ = s.CommandLine() // without the command line, Read relies on the files
	}
	ad := theirs.Read(ctx, t.log)
	ad.Roles = o.Kind == pgcluster.OrderFollow // a standby replicates the roles from the primary
	t.publisher.setStep("stopping the PostgreSQL to adopt")
	if err := t.checkOrphans(ctx); err != nil {
		return err
	}
	if err := ad.LeaveForClones(t.owner); err != nil { // also proves that the disk has free space
		return err
	}
	if len(t.choices.ClusterPrograms()) == 0 { // otherwise the node joins a cluster that relies on program settings
		if err := t.choices.MarkPrograms(t.paths.data); err != nil {
			return err
		}
	}
	if s := t.postmaster.Server(); s != nil {
		if unit := s.Unit(); unit != "" {
			t.log.WarnContext(ctx, "a unit manager may start PostgreSQL again, unless told not to", "unit", unit, "how", disableUnitAdvice(unit))
		}
	}
	if err := t.server.stop(ctx, adoptStopTimeout); err != nil {
		return err
	}
	if err := t.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if err := t.choices.CleanSystem(); err != nil {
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
		"settings", len(ad.Settings), "hba_rules", len(ad.HBA))
	return t.choices.Validate(ctx)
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
			return fmt.Errorf("process %d of PostgreSQL works on it, and postmaster.pid names no server: end it first", pid)
		}
	}
	return nil
}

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
