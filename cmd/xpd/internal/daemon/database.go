package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/migrations"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/pgcluster/pool"
)

// Limits of the pools: the connections from each xpd to each PostgreSQL server, and the requests that may wait for a
// primary.
const (
	minConns   = 4
	maxConns   = 16
	maxWaiting = 10_000
)

// errNoPrimary means that an operation needs the primary and no primary accepts clients.
var errNoPrimary = errors.New("no primary accepts clients")

// database adapts the connection pools to the interfaces and errors of the experiment packages.
type database struct {
	pools    *pool.Pools
	member   func(pgcluster.NodeID) (pgcluster.Member, bool)
	password string
	tls      func() *tls.Config // nil disables TLS

	// prepared is closed once the schema is up to date and the known erasures are applied. Queries wait for that, because an
	// older schema may lack objects that this version uses, and restored data may contain erased users.
	prepared chan struct{}
}

// Do implements pgstore.DB.
func (d database) Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	if err := d.awaitPrepared(ctx); err != nil {
		return err
	}
	return translatePoolError(d.pools.Do(ctx, fn))
}

// Read runs fn, which only reads, on the primary.
func (d database) Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	if err := d.awaitPrepared(ctx); err != nil {
		return err
	}
	return translatePoolError(d.pools.Read(ctx, fn))
}

// ReadLong runs the long, read-only fn on a suitable standby or, if there is none, on the primary.
// tables lists the tables that fn reads, in the syntax of LOCK TABLE.
func (d database) ReadLong(ctx context.Context, tables string, fn func(ctx context.Context, c *pgx.Conn) error) error {
	if err := d.awaitPrepared(ctx); err != nil {
		return err
	}
	return translatePoolError(d.pools.ReadLong(ctx, tables, fn))
}

func (d database) awaitPrepared(ctx context.Context) error {
	select {
	case <-d.prepared:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("failed while waiting for the schema migration and the check of erasures: %w", ctx.Err())
	}
}

func translatePoolError(err error) error {
	if errors.Is(err, pool.ErrOverloaded) || errors.Is(err, pool.ErrClosed) {
		return fmt.Errorf("%w: %w", experiment.ErrOverloaded, err)
	}
	return err
}

// primaryConfig returns the configuration for a connection to the primary outside the pools. It returns errNoPrimary
// unless a primary accepts clients.
func (d database) primaryConfig() (*pgx.ConnConfig, error) {
	target := d.pools.Target()
	if !target.Open {
		return nil, errNoPrimary
	}
	m, known := d.member(target.Node)
	if !known {
		return nil, errNoPrimary
	}
	return d.memberConfig(m)
}

// memberConfig returns the configuration for a connection to the PostgreSQL of m.
func (d database) memberConfig(m pgcluster.Member) (*pgx.ConnConfig, error) {
	conf, err := pgx.ParseConfig("sslmode=disable target_session_attrs=any")
	if err != nil {
		return nil, fmt.Errorf("read PostgreSQL's environment variables (PG*): %w", err)
	}
	conf.Host, conf.Port, conf.Database = m.Host, uint16(m.PGPort), agent.Database //nolint:gosec // ParseMembers bounds ports
	conf.User, conf.Password = agent.ServiceRole, d.password
	conf.TLSConfig, conf.Fallbacks = nil, nil
	if d.tls != nil {
		conf.TLSConfig = d.tls()
		conf.TLSConfig.ServerName = m.Host
	}
	conf.ConnectTimeout = 2 * time.Second
	conf.RuntimeParams = pgcluster.SessionSettings("xpd-session")
	conf.AfterConnect = pool.PinSettings
	return conf, nil
}

// connect opens a session on the primary that is not part of the pools.
func (d database) connect(ctx context.Context) (*pgx.Conn, error) {
	conf, err := d.primaryConfig()
	if err != nil {
		return nil, err
	}
	return pgx.ConnectConfig(ctx, conf)
}

// migrate updates the schema once, as soon as a primary accepts clients. It retries until it succeeds or ctx ends, and
// passes the error of each failed attempt to onError.
func (d database) migrate(ctx context.Context, onError func(error)) error {
	const pause = 250 * time.Millisecond
	for {
		conf, err := d.primaryConfig()
		if err == nil {
			err = migrations.Apply(ctx, conf)
		}
		if err == nil {
			return nil
		}
		if !errors.Is(err, errNoPrimary) {
			onError(err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pause):
		}
	}
}
