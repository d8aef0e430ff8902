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

// adoptStop is how long a server that is taken over may take to shut down cleanly.
const adoptStop = time.Minute

// takeover makes data the node's own that others have set up.
type takeover struct {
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

// foreign reports whether the data directory is somebody else's, to be taken over by
// the first order to lead or to follow.
func (t *takeover) foreign() bool {
	st := t.state.get()
	return t.adopt && st.Adopted == nil && st.Led == 0 && st.Followed == 0 && exists(t.paths.data)
}

// keepFromStarting tells how to keep a systemd unit from starting PostgreSQL. Debian's are
// started at each boot, disabled or not, unless start.conf says otherwise, which systemd learns at a reload.
func keepFromStarting(unit string) string {
	cluster, ok := strings.CutPrefix(strings.TrimSuffix(unit, ".service"), "postgresql@")
	if version, name, found := strings.Cut(cluster, "-"); ok && found {
		return fmt.Sprintf("run: echo manual > /etc/postgresql/%s/%s/start.conf && systemctl daemon-reload", version, name)
	}
	return "run: systemctl disable --now " + unit
}

// checkDataDir refuses a data directory elsewhere that the agent could not work with,
// before anything depends on it.
func (t *takeover) checkDataDir(ctx context.Context) error {
	if !t.data.Exists() {
		if err := t.data.OwnMount(); err != nil {
			return fmt.Errorf("use the disk of the data: %w", err)
		}
	}
	if err := t.checkBuild(ctx); err != nil {
		return err
	}
	if t.paths.data == filepath.Join(t.paths.pg, "data") {
		return nil
	}
	if err := t.checkBeside(ctx); err != nil {
		return fmt.Errorf("no room for clones beside %s: %w", t.paths.data, err)
	}
	if !t.data.Exists() {
		return nil
	}
	info, err := os.Stat(t.paths.data)
	if err != nil {
		return err
	}
	want := uint32(os.Geteuid()) //nolint:gosec // a user id
	if t.owner.Credential != nil {
		want = t.owner.Credential.Uid
	}
	if got, ok := info.Sys().(*syscall.Stat_t); ok && got.Uid != want {
		return fmt.Errorf("%s belongs to the OS user with id %d, PostgreSQL would run as %d", t.paths.data, got.Uid, want)
	}
	if _, err := t.owner.ReadFile(filepath.Join(t.paths.data, "PG_VERSION")); err != nil {
		return fmt.Errorf("%s is no data directory: %w", t.paths.data, err)
	}
	if !t.foreign() {
		return nil
	}
	if fixed, err := disk.Mounted(t.paths.data); err != nil || fixed {
		return cmp.Or(err, fmt.Errorf("a disk is mounted at %s itself, where no clone could take its place: "+
			"stop PostgreSQL, move the data into a folder on that disk, and adopt that", t.paths.data))
	}
	t.warnOfData(ctx)
	return nil
}

// checkBuild refuses data to adopt whose WAL the agent would misread. What has no control file to
// read is left to the other checks.
func (t *takeover) checkBuild(ctx context.Context) error {
	if !t.foreign() {
		return nil
	}
	fields, _ := wal.ControlData(ctx, t.owner, t.binDir(), t.paths.data)
	if size := fields["WAL block size"]; size != "" && size != "8192" {
		return fmt.Errorf("%s has WAL in blocks of %s bytes, and xpd reads only the usual 8192: "+
			"move the data to an ordinary build of PostgreSQL first, by pg_dumpall or logical replication", t.paths.data, size)
	}
	return nil
}

// checkBeside tries the place where clones are made before they are renamed. Root starts without
// it: the data that is there can be served as it is.
func (t *takeover) checkBeside(ctx context.Context) error {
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

// warnOfData tells what makes an adopted database less than one that xpd made.
func (t *takeover) warnOfData(ctx context.Context) {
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

// beginForeign reports a server that others have started. If the data is ours, it is
// stopped at once: it knows nothing of epochs.
func (t *takeover) beginForeign(ctx context.Context) error {
	if !t.foreign() {
		t.log.ErrorContext(ctx, "stopped a PostgreSQL on xpd's data", "error", t.server.expel(ctx))
		return nil
	}
	t.log.InfoContext(ctx, "found a PostgreSQL to adopt", "pid", t.postmaster.Server().PID, "unit", t.postmaster.Server().Unit())
	t.warnOfPort(ctx)
	return t.lookAtForeign(ctx)
}

// warnOfPort tells of a server that will listen elsewhere once it is adopted. Debian gives each
// cluster after the first another port than the usual one.
func (t *takeover) warnOfPort(ctx context.Context) {
	const portLine = 3
	text, _ := t.owner.ReadFile(filepath.Join(t.paths.data, "postmaster.pid")) // it may have ended
	lines, will := strings.Split(string(text), "\n"), strconv.Itoa(t.choices.Node().Listen.PGPort)
	if len(lines) > portLine && lines[portLine] != will {
		t.log.WarnContext(ctx, "the PostgreSQL to adopt will get another port, where its applications do not find it; "+
			"to keep it, name it in --cluster: NAME=HOST:8300:8400:PORT", "has", lines[portLine], "gets", will)
	}
}

// lookAtForeign reports what the files of a server tell that the agent cannot ask.
func (t *takeover) lookAtForeign(ctx context.Context) error {
	s := t.postmaster.Server()
	if s == nil {
		_, err := t.server.findServer(ctx) // it may have been restarted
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

// expel stops a server that others have started on the agent's data. It always
// returns an error, which tells how to keep them from it.
func (sv *server) expel(ctx context.Context) error {
	s := sv.postmaster.Server()
	if s == nil {
		return postmaster.ErrGone
	}
	how := "find out who did"
	if unit := s.Unit(); unit != "" {
		how = keepFromStarting(unit)
	}
	if err := sv.stop(ctx, fastStop); err != nil {
		return err
	}
	return fmt.Errorf("somebody else had started PostgreSQL on %s, stopped it; %s", sv.paths.data, how)
}

// takeOver makes the data directory the agent's own when the first order comes that
// says what to do with it. It may be repeated.
func (t *takeover) takeOver(ctx context.Context, o pgcluster.Order) error {
	if t.foreign() {
		if err := t.takeOverData(ctx, o); err != nil {
			return fmt.Errorf("adopt %s: %w", t.paths.data, err)
		}
	}
	ad := t.state.get().Adopted
	if ad == nil || ad.Roles || o.Kind != pgcluster.OrderLead || t.postmaster.Server() != nil {
		return nil
	}
	if err := t.makeAdmin(ctx); err != nil {
		return fmt.Errorf("adopt %s: %w", t.paths.data, err)
	}
	return nil
}

func (t *takeover) takeOverData(ctx context.Context, o pgcluster.Order) error {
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
		theirs.Command, _ = s.CommandLine() // if that cannot be read, its files tell
	}
	ad := theirs.Read(ctx, t.log)
	ad.Roles = o.Kind == pgcluster.OrderFollow // they come from the primary
	t.publisher.step("stopping the PostgreSQL to adopt")
	if err := t.checkOrphans(ctx); err != nil {
		return err
	}
	if err := ad.LeaveForClones(t.owner); err != nil { // shows that there is room
		return err
	}
	if len(t.choices.ClusterPrograms()) == 0 { // else it joins a cluster that relies on them
		if err := t.choices.MarkPrograms(t.paths.data); err != nil {
			return err
		}
	}
	if s := t.postmaster.Server(); s != nil {
		if unit := s.Unit(); unit != "" {
			t.log.WarnContext(ctx, "a unit manager may start PostgreSQL again, unless told not to", "unit", unit, "how", keepFromStarting(unit))
		}
	}
	if err := t.server.stop(ctx, adoptStop); err != nil {
		return err
	}
	if err := t.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if err := t.choices.CleanSystem(); err != nil {
		return err
	}
	_, err = t.state.save(func(s *saved) {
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

// checkOrphans refuses data on which PostgreSQL runs without a server that could be
// stopped in order: it is not for us to kill.
func (t *takeover) checkOrphans(ctx context.Context) error {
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

// foreignEnded reports the end of a server that the agent has not taken over. Its
// owner may start it again at any moment.
func (sv *server) foreignEnded(ctx context.Context) {
	d, err := sv.storage.inspect(ctx)
	sv.refreshStopped(ctx, err == nil && !d.control.Clean(), "")
}
