package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

// settings are the ordered settings: the parts of PostgreSQL's configuration that the controller's commands (orders) change.
type settings = pgconf.Ordered

// configuration writes the operator's settings and the ordered settings to the configuration files, and makes the
// running server reload them.
type configuration struct {
	dialer          *dialer
	publisher       *publisher
	userSettings    *pgconf.UserSettings
	files           *pgconf.Files // guarded by writing, except for the upstream password file
	postmaster      *postmaster.Postmaster
	certs           *certs.Store // nil without TLS
	disks           func() []pgcluster.Disk
	state           *stateFile
	initial         func(data string, chosen map[string]string) (map[string]string, error) // Options.Initial
	retune          bool                                                                   // Options.Retune
	invalidateProof func()                                                                 // called when synchronous_standby_names changes
	log             *slog.Logger

	archiveCommand string // used while the cluster has backups

	hosts atomic.Pointer[map[string][]netip.Addr] // addresses of members that have a host name; the map is never modified

	rewrite         chan struct{} // signals that the files must be rewritten
	writing         sync.Mutex    // serializes writers of the files
	dirty           atomic.Bool   // the files or the running server may lag behind the saved state
	reloadRequested atomic.Int64  // when the last reload was requested, in Unix microseconds
	diskLevel       atomic.Int32  // the diskguard.Level that the files impose
}

// Configure sets the members and the cluster-wide settings. It returns immediately, and Report.Config shows when the
// files have been updated. It ignores a version older than the known version, and a configuration without members,
// which the cluster has not committed to Raft yet. The caller must not modify the slices and maps in c.
func (a *Agent) Configure(c pgcluster.Config) {
	if a.userSettings.SetClusterConfig(c) {
		a.conf.requestRewrite()
	}
}

// requestRewrite schedules a rewrite of the configuration files.
func (c *configuration) requestRewrite() {
	select {
	case c.rewrite <- struct{}{}:
	default: // a rewrite is already pending
	}
}

// run applies each new configuration until ctx ends.
func (c *configuration) run(ctx context.Context) {
	for {
		var retry <-chan time.Time
		if err := c.configure(ctx); err != nil && ctx.Err() == nil {
			level := slog.LevelError
			if errors.Is(err, errUnconfirmed) {
				level = slog.LevelDebug // the server is starting or hanging, which the report already shows
			}
			c.log.Log(ctx, level, "cannot apply the PostgreSQL configuration, will retry", "error", err)
			retry = time.After(reviewInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-c.rewrite:
		case <-retry:
		}
	}
}

// watchCerts schedules a rewrite of the server's certificate copies and a reload whenever the certificates change,
// until ctx ends.
func (c *configuration) watchCerts(ctx context.Context) {
	if c.certs == nil {
		return
	}
	for {
		changed := c.certs.Changed() // subscribe before copying, so that no change is missed
		c.requestRewrite()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// configure saves and validates the cluster-wide configuration, and brings the files and the server up to date.
func (c *configuration) configure(ctx context.Context) error {
	latest := c.userSettings.ClusterConfig()
	if known := c.state.get().Config; latest.Version > 0 || len(latest.Members) > 0 {
		if known == nil || known.Version != latest.Version || !known.Equal(latest) {
			if _, err := c.state.save(func(s *savedState) { s.Config = &latest }); err != nil {
				return err
			}
		}
	}
	if err := c.userSettings.Validate(ctx); err != nil {
		return err
	}
	before := time.Now()
	if err := c.apply(func(*settings) {}); err != nil {
		return err
	}
	if c.server() == nil {
		return nil
	}
	return c.confirmReload(ctx, before, latest.Version)
}

// errUnconfirmed means that the files were written, but the server may not have reloaded them.
var errUnconfirmed = errors.New("PostgreSQL has not reloaded its configuration files yet")

// confirmReload waits until the server has reloaded its files at or after the time before. It then publishes the
// configuration version, together with the settings that need a restart.
func (c *configuration) confirmReload(ctx context.Context, before time.Time, version uint64) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := c.dialer.connect(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnconfirmed, err)
	}
	defer closeConn(ctx, conn)
	err = pollUntil(ctx, 10*time.Millisecond, func(ctx context.Context) (bool, error) {
		var loaded time.Time
		err := conn.QueryRow(ctx, "SELECT pg_conf_load_time()").Scan(&loaded)
		return !loaded.Before(before.Truncate(time.Microsecond)), err
	})
	if err != nil {
		return fmt.Errorf("%w: %w", errUnconfirmed, err)
	}
	pending, err := pgconf.FindPending(ctx, conn)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnconfirmed, err)
	}
	c.publisher.publish(func(r *pgcluster.Report) {
		r.Config = version
		pending.Report(r)
	})
	return nil
}

// write updates the files in conf/ from the saved state and the cluster's configuration, and publishes the rejected settings.
// It does not make the server reload the files.
func (c *configuration) write() error {
	c.writing.Lock()
	defer c.writing.Unlock()
	var version uint64
	st := c.state.get()
	if st.Config != nil {
		version = st.Config.Version
	}
	n, rejected := c.userSettings.Node(), c.userSettings.Warnings()
	n.Defaults, n.LogicalSlots, n.LastPrimaryEpoch = walSettings(c.disks()), st.logicalSlotState(), st.Led
	n.Settings = archiveSettings(n.Settings, c.userSettings.ClusterConfig().Archive, c.archiveCommand, st.Settings.Writable)
	if hosts := c.hosts.Load(); hosts != nil {
		n.Hosts = *hosts
	}
	if c.certs != nil {
		ca, own := c.certs.PEM()
		if err := c.files.WriteCerts(ca, own); err != nil {
			return err
		}
	}
	if ad := c.userSettings.Adopted(); ad != nil {
		if err := errors.Join(c.state.saveEnvironment(ad.Environment), c.files.WriteEnvironment(ad.Environment)); err != nil {
			return err
		}
	}
	if err := c.files.Write(n, restrictForDisk(st.Settings, c.diskLevel.Load()), c.userSettings.AdoptedWithValidRules()); err != nil {
		return err
	}
	stopped, forbids := c.server() == nil, c.userSettings.ForbidsPrograms()
	hasArchive := c.archiveCommand != "" && c.userSettings.ClusterConfig().Archive == pgcluster.ArchivingOn
	c.publisher.publish(func(r *pgcluster.Report) {
		r.Refused, r.ForbidsPrograms, r.ReplaysArchive = rejected, forbids, hasArchive
		if stopped { // with a running server, confirmReload sets the version once pending restarts are known
			r.Config = version
		}
	})
	return nil
}

// revertEdits schedules a rewrite if the files were edited since the agent wrote them.
func (c *configuration) revertEdits() {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.files.Edited() {
		c.requestRewrite()
	}
}

// apply changes the ordered settings, writes the files and signals a running server to reload. It does not wait for the
// reload; see awaitRule and awaitReload.
func (c *configuration) apply(change func(*settings)) error {
	c.dirty.Store(true)
	// Save before writing. After a crash between the two steps, the agent rewrites the files from the saved state.
	_, err := c.state.save(func(s *savedState) {
		before := s.Settings.Sync
		if change(&s.Settings); s.Settings.Sync != before {
			c.invalidateProof()
		}
	})
	if err != nil {
		return err
	}
	if err := c.write(); err != nil {
		return err
	}
	if srv := c.server(); srv != nil {
		c.reloadRequested.Store(time.Now().UnixMicro())
		if err := srv.Reload(); err != nil {
			return err
		}
	}
	c.dirty.Store(false)
	return nil
}

// server returns the running server that uses these configuration files, or nil.
func (c *configuration) server() *postmaster.Server {
	if s := c.postmaster.Server(); s != nil && !s.Foreign {
		return s
	}
	return nil
}
