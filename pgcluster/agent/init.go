package agent

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// initialize creates the cluster's first data directory and starts the server. Once the directory has been renamed into
// place, only an order (a command from the controller) of the same epoch may continue the initialization.
func (l *leader) initialize(ctx context.Context, o pgcluster.Order) error {
	if !l.data.IsConsistent() {
		if err := l.initdb(ctx, o.Stamp.Epoch); err != nil {
			return err
		}
	}
	st := l.state.get()
	if st.Led != o.Stamp.Epoch || st.Open != 0 {
		return errors.New("refusing to run initdb: this node already has a data directory")
	}
	if err := l.server.start(ctx); err != nil {
		return err
	}
	l.publisher.setStep("creating roles")
	if err := l.createRoles(ctx); err != nil {
		return err
	}
	l.createStatStatements(ctx)
	return l.allowStreaming(ctx, o.Stamp.Epoch)
}

// initdb creates a data directory in a temporary location, and then renames it into place. Before the rename, it saves
// epoch as the epoch in which the node became primary.
func (l *leader) initdb(ctx context.Context, epoch uint64) error {
	l.publisher.setStep("running initdb")
	temp := l.data.SiblingPath("init")
	if err := l.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if err := errors.Join(l.owner.RemoveAll(temp), l.owner.RemoveAll(l.data.TrashPath()), l.data.ChownMountPoint()); err != nil {
		return err
	}
	// Applications expect lower('Ä') to be 'ä', and need a sort order that does not change with an OS upgrade.
	args := []string{
		"-D", temp, "-U", AdminRole, "--data-checksums", "--encoding=UTF8", "--locale=C", "--auth-local=trust",
		"--auth-host=scram-sha-256", "--wal-segsize=" + strconv.Itoa(wal.NewSegmentSize>>20),
	}
	err := l.tools.runTool(ctx, "", "initdb", append(args, "--lc-ctype=C.UTF-8")...)
	if err != nil && strings.Contains(err.Error(), "invalid locale name") { // the host lacks C.UTF-8
		err = l.tools.runTool(ctx, "", "initdb", args...)
	}
	if err == nil {
		err = errors.Join(pgconf.MarkStatements(l.owner, temp), l.userSettings.MarkPrograms(temp))
	}
	if err == nil {
		err = l.conf.saveInitialSettings(ctx, temp)
	}
	if err != nil {
		return err
	}
	_, err = l.state.save(func(s *savedState) {
		s.Led, s.Recruited, s.Barrier, s.Open = epoch, 0, 0, 0
		s.Settings = settings{Locked: true}
	})
	if err != nil {
		return err
	}
	if err := errors.Join(l.data.Install(temp, l.data.TrashPath()), l.owner.RemoveAll(l.data.TrashPath())); err != nil {
		return err
	}
	l.server.refreshStopped(ctx, false, "")
	return nil
}

// createRoles creates xpd's roles and database. It is idempotent.
func (l *leader) createRoles(ctx context.Context) error {
	conn, err := l.dialer.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	if err := l.roles.write(ctx, conn, l.roles.managed); err != nil {
		return err
	}
	dbExists, err := queryBool(ctx, conn, "SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)", Database)
	if err != nil {
		return fmt.Errorf("create database: %w", err)
	}
	if dbExists {
		return nil
	}
	// Explicit options make the database independent of an adopted server's template.
	for _, sql := range []string{
		"CREATE DATABASE " + Database + " OWNER " + ServiceRole + " TEMPLATE template0 ENCODING 'UTF8' LOCALE_PROVIDER libc LC_COLLATE 'C' LC_CTYPE 'C'",
		"REVOKE ALL ON DATABASE " + Database + " FROM PUBLIC", // applications have their own databases
	} {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("create database: %w", err)
		}
	}
	return nil
}

// createStatStatements creates the pg_stat_statements extension in xpd's database, from which pgctl tune reads the
// statistics of all databases. The extension is optional, so a failure is only logged.
func (l *leader) createStatStatements(ctx context.Context) {
	err := l.dialer.withDatabase(ctx, Database, func(conn *pgx.Conn) error {
		available, err := queryBool(ctx, conn, "SELECT EXISTS (SELECT FROM pg_available_extensions WHERE name = $1)", pgconf.StatementsLibrary)
		if err == nil && available {
			_, err = conn.Exec(ctx, "CREATE EXTENSION IF NOT EXISTS "+pgconf.StatementsLibrary+" SCHEMA public")
		}
		return err
	})
	if err != nil {
		l.log.WarnContext(ctx, "cannot create the pg_stat_statements extension, so query statistics are unavailable", "error", err)
	}
}

func queryBool(ctx context.Context, conn *pgx.Conn, sql string, args ...any) (bool, error) {
	var b bool
	err := conn.QueryRow(ctx, sql, args...).Scan(&b)
	return b, err
}

// lastLines returns the last lines of a program's output, which usually explain its failure.
func lastLines(out string) string {
	lines := strings.Split(strings.TrimSpace(out), "\n")
	return strings.Join(lines[max(0, len(lines)-4):], "; ")
}
