package daemon

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/feed/loader"
	feedsource "github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/keys"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

const (
	feedEvery    = time.Second // a run begins as much later
	feedPatience = 2 * time.Minute
)

func feedStore(d *daemon) loader.Store { return loader.Store{DB: d.database, Now: time.Now} }

// newFeeds returns the chore that runs them.
func newFeeds(c chores) *loader.Runner {
	return loader.New(loader.Options{
		Store: feedStore(c.daemon), Rows: pgstore.FeedingOf(c.service.Store), Here: c.here, Tick: feedEvery, Logger: c.Logger, Registry: c.Registry,
		Open: func(o feedsource.Options) (loader.Source, error) {
			file, err := keys.Read(c.Keys)
			if err != nil {
				return nil, err
			}
			o.Keys = func(part string) string {
				found, _ := file.Get(o.Feed.KeyName(part)) // the source says which it lacks
				return found[o.Feed.KeyName(part)]
			}
			o.Dir, o.Patience = c.Dir, feedPatience
			o.Forbidden = []string{c.Dir, c.data, c.TLSDir, c.TokenFile, filepath.Dir(c.Keys)}
			return feedsource.Open(o)
		},
		Connect: func(ctx context.Context, role string) (*pgx.Conn, error) {
			local, ok := c.agent.(*agent.Agent)
			if !ok {
				return nil, errWitness
			}
			return connectLocally(ctx, local.Site(), cmp.Or(role, agent.AdminRole))
		},
	})
}

// connectLocally uses the socket, which only root and PostgreSQL's own user can reach.
func connectLocally(ctx context.Context, site agent.Site, role string) (*pgx.Conn, error) {
	conf, err := pgx.ParseConfig("sslmode=disable target_session_attrs=any")
	if err != nil {
		return nil, fmt.Errorf("PostgreSQL's own environment variables: %w", err)
	}
	conf.Host, conf.Port, conf.Fallbacks = site.Sockets, uint16(site.Port), nil //nolint:gosec // a port
	conf.User, conf.Database, conf.ConnectTimeout = role, agent.Database, 10*time.Second
	conf.RuntimeParams = pgcluster.SessionSettings("xpd-feed")
	conn, err := pgx.ConnectConfig(ctx, conf)
	if err != nil {
		return nil, fmt.Errorf("connect as %s: %w", role, err)
	}
	return conn, nil
}
