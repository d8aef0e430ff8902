package preclone

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

const (
	socketPort  = 5432 // only a part of the socket's name
	stopTimeout = time.Minute

	// The standby has caught up if it comes within maxLagBytes of an observed position of the source in maxLag. The tolerance in bytes
	// exists because the source can flush a part of a WAL record.
	maxLag      = time.Second
	maxLagBytes = 1 << 20
)

// StandbyOptions returns the options of the private standby, given those of the node's own server.
func StandbyOptions(o postmaster.Options, data datadir.Dir, workDir string) postmaster.Options {
	o.WorkDir, o.Sockets, o.Port = workDir, workDir, socketPort
	o.Data, o.Config = Path(data), filepath.Join(workDir, "postgresql.conf")
	return o
}

// startStandby starts the private standby unless it is running.
func (c *Copy) startStandby(ctx context.Context, password string) error {
	if c.Standby.Server() != nil {
		return nil
	}
	c.OnProgress("replaying WAL")
	if err := errors.Join(c.Standby.KillOrphans(ctx), c.Standby.RemoveLocks(), c.writeConfig(ctx)); err != nil {
		return err
	}
	s, err := c.Standby.Start([]string{"LC_ALL=C", "PGPASSWORD=" + password})
	if err != nil {
		return err
	}
	c.Standby.Watch(s, c.Standby.ClearServer)
	return nil
}

func (c *Copy) writeConfig(ctx context.Context) error {
	owner := c.Data.Owner
	control, err := wal.ControlData(ctx, owner, c.BinDir, Path(c.Data))
	if err != nil {
		return err
	}
	minimums, err := pgconf.StandbyMinimums(control)
	if err != nil {
		return err
	}
	hba := filepath.Join(c.WorkDir, "pg_hba.conf")
	settings := map[string]string{
		"listen_addresses": "", "port": strconv.Itoa(socketPort), "unix_socket_directories": c.WorkDir,
		"hba_file": hba, "ident_file": "/dev/null",
		"primary_conninfo": c.Source.libpqURI(c.slot()), "primary_slot_name": c.slot(), "wal_retrieve_retry_interval": "1s",
		"checkpoint_timeout": "30s", // Frequent restartpoints keep the shutdown short, for which clients wait.
	}
	for name, value := range minimums {
		settings[name] = strconv.Itoa(value)
	}
	return errors.Join(
		owner.Mkdir(c.WorkDir),
		owner.ReplaceUnsynced(hba, []byte("local all all trust\n")),
		owner.ReplaceUnsynced(filepath.Join(c.WorkDir, "postgresql.conf"), []byte(pgconf.FormatSettings(settings))),
	)
}

// connectToStandby waits until the standby accepts a connection. It uses the role and the database that work on the source.
func (c *Copy) connectToStandby(ctx context.Context) (conn *pgx.Conn, err error) {
	config, err := c.Source.config()
	if err != nil {
		return nil, err
	}
	config.Host, config.Port, config.TLSConfig, config.Fallbacks, config.ValidateConnect = c.WorkDir, socketPort, nil, nil, nil
	config.RuntimeParams["default_transaction_isolation"] = "read committed" // A standby rejects serializable.
	err = poll.Until(ctx, 250*time.Millisecond, func(ctx context.Context) (bool, error) {
		if c.Standby.Server() == nil {
			return false, errors.New("PostgreSQL exited while it replayed WAL on the copy: read pg/log/postgres.log")
		}
		var err error
		conn, err = pgx.ConnectConfig(ctx, config)
		if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code != pgerrcode.CannotConnectNow {
			return false, err
		}
		return err == nil, nil
	})
	return conn, err
}

// checkCaughtUp reports whether the standby streams from the source with little lag.
func (c *Copy) checkCaughtUp(ctx context.Context, source sourceState) (bool, error) {
	deadline := time.Now().Add(maxLag)
	conn, err := c.connectToStandby(ctx)
	if err != nil {
		return false, err
	}
	defer conn.Close(ctx)
	var lag int64
	var paused bool
	err = poll.Until(ctx, 100*time.Millisecond, func(ctx context.Context) (bool, error) {
		err := conn.QueryRow(ctx, "SELECT ($1::text::pg_lsn - pg_last_wal_replay_lsn())::int8, pg_is_wal_replay_paused()", source.flushed).Scan(&lag, &paused)
		return lag <= maxLagBytes || time.Now().After(deadline), err
	})
	switch {
	case err != nil:
		return false, err
	case paused: // The source has raised a setting such as max_connections, which the next start reads from the control file.
		c.OnProgress("restarting with the server's new settings")
		return false, c.Stop(ctx)
	case lag > maxLagBytes:
		c.OnProgress(fmt.Sprintf("replaying WAL, %d MB behind", lag>>20))
		return false, nil
	case !source.slotActive:
		c.OnProgress("waiting to stream WAL")
	}
	return source.slotActive, nil
}

// Stop stops the private standby, including one that an earlier xpd process left running.
func (c *Copy) Stop(ctx context.Context) error {
	if err := c.Standby.Stop(ctx, stopTimeout); err != nil {
		return err
	}
	return errors.Join(c.Standby.KillOrphans(ctx), c.Standby.RemoveLocks(), c.Data.Owner.RemoveAll(c.WorkDir))
}
