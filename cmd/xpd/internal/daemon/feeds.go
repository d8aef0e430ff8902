package daemon

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/sourcecheck"
	"github.com/xpd-platform/xpd/feed/loader"
	feedsource "github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

const (
	feedPollInterval  = time.Second // maximum delay before a due run starts
	feedSourceTimeout = 2 * time.Minute
)

func feedStore(d *daemon) loader.Store {
	return loader.Store{DB: d.database, Now: time.Now, Forbidden: d.listPrivatePaths, Open: d.openFeedSource, TempDir: d.Dir}
}

func (d *daemon) newSourceChecker() *sourcecheck.Checker {
	return &sourcecheck.Checker{Tracking: d.trackingPrimary(), Feeds: feedStore(d), Now: time.Now, Logger: d.Logger}
}

// listPrivatePaths returns the paths with the node's data and secrets, which no feed may read.
func (d *daemon) listPrivatePaths() []string {
	return []string{d.Dir, d.pgData, d.TLSDir, d.TokenFile, filepath.Dir(d.Keys)}
}

// newFeeds returns the runner of the feeds.
// Feeds are scheduled imports. They run only on the primary's node (the option Here).
func newFeeds(d *daemon) *loader.Runner {
	return loader.New(loader.Options{
		Store: feedStore(d), Rows: d.service.Store.Feeding(), Here: d.isPrimary, Tick: feedPollInterval, Logger: d.Logger, Registry: d.Registry,
		TempDir: d.Dir, // The system's directory for temporary files may be in memory.
		Open:    d.openFeedSource,
		Connect: func(ctx context.Context, role string) (*pgx.Conn, error) {
			local, ok := d.agent.(*agent.Agent)
			if !ok {
				return nil, errWitness
			}
			return connectLocally(ctx, local.Site(), cmp.Or(role, agent.AdminRole))
		},
	})
}

func (d *daemon) openFeedSource(o feedsource.Options) (loader.Source, error) {
	file, err := credentials.Read(d.Keys)
	if err != nil {
		return nil, err
	}
	// Keys looks up one part of the feed's credentials in the credentials file.
	o.Keys = func(part string) string {
		found, _ := file.Get(o.Feed.KeyName(part)) // The source reports missing credentials itself.
		return found[o.Feed.KeyName(part)]
	}
	// Patience is the timeout for a source that makes no progress.
	o.Dir, o.Patience = d.Dir, feedSourceTimeout
	o.Forbidden = d.listPrivatePaths()
	return feedsource.Open(o)
}

// connectLocally connects through the Unix socket, which only root and PostgreSQL's OS user can access.
func connectLocally(ctx context.Context, site agent.Site, role string) (*pgx.Conn, error) {
	conf, err := pgx.ParseConfig("sslmode=disable target_session_attrs=any")
	if err != nil {
		return nil, fmt.Errorf("read PostgreSQL's environment variables (PG*): %w", err)
	}
	conf.Host, conf.Port, conf.Fallbacks = site.Sockets, uint16(site.Port), nil //nolint:gosec // a port
	conf.User, conf.Database, conf.ConnectTimeout = role, agent.Database, 10*time.Second
	conf.RuntimeParams = pgcluster.SessionSettings("xpd-feed")
	conn, err := pgx.ConnectConfig(ctx, conf)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to the local PostgreSQL as role %s: %w", role, err)
	}
	return conn, nil
}
