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

// settings are the parts of PostgreSQL's configuration that orders change.
type settings = pgconf.Ordered

// configuration brings what is chosen and saved into the files, and into the running server.
type configuration struct {
	dialer     *dialer
	publisher  *publisher
	choices    *pgconf.Choices
	files      *pgconf.Files // while writing is held, but for the key to the upstream
	postmaster *postmaster.Postmaster
	certs      *certs.Store // nil: none
	disks      func() []pgcluster.Disk
	state      *stateFile
	initial    func(data string, chosen map[string]string) (map[string]string, error)
	unprove    func() // synchronous_standby_names changes
	log        *slog.Logger

	archiveCommand string // while the cluster has backups

	hosts atomic.Pointer[map[string][]netip.Addr] // of members that are known by name; what it points to never changes

	again   chan struct{} // the files are to be written again
	writing sync.Mutex    // one writer of the files at a time
	owed    atomic.Bool   // the files or the running server may not have what is saved
	told    atomic.Int64  // when the server was last told to read the files again, in microseconds since 1970
}

// Configure makes c the members and the cluster-wide settings. It returns at once;
// the files follow, and Report.Config tells when. An older version than one that is
// known is ignored, and so is one without members, on which nobody has agreed yet.
// The caller does not change what c points to.
func (a *Agent) Configure(c pgcluster.Config) {
	if a.choices.Agree(c) {
		a.conf.renew()
	}
}

// renew has the files written again soon.
func (c *configuration) renew() {
	select {
	case c.again <- struct{}{}:
	default: // it is on its way
	}
}

// keep brings the files up to date with each new configuration until ctx ends.
func (c *configuration) keep(ctx context.Context) {
	for {
		var again <-chan time.Time
		if err := c.configure(ctx); err != nil && ctx.Err() == nil {
			level := slog.LevelError
			if errors.Is(err, errUnconfirmed) {
				level = slog.LevelDebug // it starts, or hangs, which is reported
			}
			c.log.Log(ctx, level, "configuration not applied, will retry", "error", err)
			again = time.After(reviewInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-c.again:
		case <-again:
		}
	}
}

// keepCerts has the copies written again, and the server reload them, whenever there
// are new certificates, until ctx ends.
func (c *configuration) keepCerts(ctx context.Context) {
	if c.certs == nil {
		return
	}
	for {
		changed := c.certs.Changed() // before the copy, so that none is missed
		c.renew()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// configure checks the agreed configuration, saves it and brings the files and the
// server up to date.
func (c *configuration) configure(ctx context.Context) error {
	agreed := c.choices.Agreed()
	if known := c.state.get().Config; agreed.Version > 0 || len(agreed.Members) > 0 {
		if known == nil || known.Version != agreed.Version || !known.Equal(agreed) {
			if _, err := c.state.save(func(s *saved) { s.Config = &agreed }); err != nil {
				return err
			}
		}
	}
	if err := c.choices.Validate(ctx); err != nil {
		return err
	}
	before := time.Now()
	if err := c.apply(func(*settings) {}); err != nil {
		return err
	}
	if c.server() == nil {
		return nil
	}
	return c.confirm(ctx, before, agreed.Version)
}

// errUnconfirmed is a configuration in the files that the server may not have read.
var errUnconfirmed = errors.New("configuration not read by PostgreSQL yet")

// confirm reports a version of the configuration together with the settings that wait
// for a restart because of it, once the server has reloaded its files.
func (c *configuration) confirm(ctx context.Context, before time.Time, version uint64) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := c.dialer.connect(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnconfirmed, err)
	}
	defer closeConn(ctx, conn)
	err = until(ctx, 10*time.Millisecond, func(ctx context.Context) (bool, error) {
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

// write brings the files in conf/ up to date with what is saved and agreed on.
func (c *configuration) write() error {
	c.writing.Lock()
	defer c.writing.Unlock()
	var version uint64
	st := c.state.get()
	if st.Config != nil {
		version = st.Config.Version
	}
	n, complaints := c.choices.Node(), c.choices.Complaints()
	n.Defaults, n.Feeds, n.Led = walSettings(c.disks()), st.feeds(), st.Led
	n.Settings = archiveSettings(n.Settings, c.choices.Agreed().Archive, c.archiveCommand, st.Settings.Writable)
	if hosts := c.hosts.Load(); hosts != nil {
		n.Hosts = *hosts
	}
	if c.certs != nil {
		ca, own := c.certs.PEM()
		if err := c.files.WriteCerts(ca, own); err != nil {
			return err
		}
	}
	if ad := c.choices.Adopted(); ad != nil {
		if err := errors.Join(c.state.keepEnvironment(ad.Environment), c.files.OfferEnvironment(ad.Environment)); err != nil {
			return err
		}
	}
	if err := c.files.Write(n, st.Settings, c.choices.Rules()); err != nil {
		return err
	}
	idle, forbids := c.server() == nil, c.choices.ForbidsPrograms()
	c.publisher.publish(func(r *pgcluster.Report) {
		r.Refused, r.ForbidsPrograms = complaints, forbids
		if idle { // else confirm sets it, once it is known what waits for a restart
			r.Config = version
		}
	})
	return nil
}

// undoEdits has the files written again if they are not as the agent wrote them.
func (c *configuration) undoEdits() {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.files.Edited() {
		c.renew()
	}
}

// apply makes s the settings: on disk at once, in a running server soon. It does
// not wait for the server; see awaitRule and awaitReload.
func (c *configuration) apply(change func(*settings)) error {
	c.owed.Store(true)
	// Saved before it is written: after a crash in between, the agent writes the
	// files again from what it saved.
	_, err := c.state.save(func(s *saved) {
		before := s.Settings.Sync
		if change(&s.Settings); s.Settings.Sync != before {
			c.unprove()
		}
	})
	if err != nil {
		return err
	}
	if err := c.write(); err != nil {
		return err
	}
	if srv := c.server(); srv != nil {
		c.told.Store(time.Now().UnixMicro())
		if err := srv.Reload(); err != nil {
			return err
		}
	}
	c.owed.Store(false)
	return nil
}

// server returns the one that has these files, or nil.
func (c *configuration) server() *postmaster.Server {
	if s := c.postmaster.Server(); s != nil && !s.Foreign {
		return s
	}
	return nil
}
