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

// initialize makes the cluster's first data directory. Once it has been renamed
// into place, only the order that made it may go on with it.
func (l *leader) initialize(ctx context.Context, o pgcluster.Order) error {
	if !l.data.Whole() {
		if err := l.initdb(ctx, o.Stamp.Epoch); err != nil {
			return err
		}
	}
	st := l.state.get()
	if st.Led != o.Stamp.Epoch || st.Open != 0 {
		return errors.New("there is a data directory already: initdb refused")
	}
	if err := l.server.start(ctx); err != nil {
		return err
	}
	l.publisher.step("creating roles")
	if err := l.createRoles(ctx); err != nil {
		return err
	}
	l.createStatements(ctx)
	return l.serve(ctx, o.Stamp.Epoch)
}

func (l *leader) initdb(ctx context.Context, epoch uint64) error {
	l.publisher.step("running initdb")
	temp := l.data.Beside("init")
	if err := l.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if err := errors.Join(l.owner.RemoveAll(temp), l.owner.RemoveAll(l.data.Half()), l.data.OwnMount()); err != nil {
		return err
	}
	// Applications want lower('Ä') to be 'ä', and an order that no upgrade of the host changes.
	args := []string{
		"-D", temp, "-U", AdminRole, "--data-checksums", "--encoding=UTF8", "--locale=C", "--auth-local=trust",
		"--auth-host=scram-sha-256", "--wal-segsize=" + strconv.Itoa(wal.NewSegmentSize>>20),
	}
	err := l.tools.runTool(ctx, "", "initdb", append(args, "--lc-ctype=C.UTF-8")...)
	if err != nil && strings.Contains(err.Error(), "invalid locale name") { // a host without it
		err = l.tools.runTool(ctx, "", "initdb", args...)
	}
	if err == nil {
		err = errors.Join(pgconf.MarkStatements(l.owner, temp), l.choices.MarkPrograms(temp))
	}
	if err == nil {
		err = l.conf.keepInitial(ctx, temp)
	}
	if err != nil {
		return err
	}
	_, err = l.state.save(func(s *saved) {
		s.Led, s.Recruited, s.Barrier, s.Open = epoch, 0, 0, 0
		s.Settings = settings{Locked: true}
	})
	if err != nil {
		return err
	}
	if err := errors.Join(l.data.Install(temp, l.data.Half()), l.owner.RemoveAll(l.data.Half())); err != nil {
		return err
	}
	l.server.refreshStopped(ctx, false, "")
	return nil
}

// createRoles makes the roles and the database. It may be repeated.
func (l *leader) createRoles(ctx context.Context) error {
	conn, err := l.dialer.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	if err := l.roles.write(ctx, conn); err != nil {
		return err
	}
	known, err := queryBool(ctx, conn, "SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)", Database)
	if err != nil {
		return fmt.Errorf("create database: %w", err)
	}
	if known {
		return nil
	}
	// The same everywhere, whatever an adopted server's template is.
	for _, sql := range []string{
		"CREATE DATABASE " + Database + " OWNER " + ServiceRole + " TEMPLATE template0 ENCODING 'UTF8' LOCALE_PROVIDER libc LC_COLLATE 'C' LC_CTYPE 'C'",
		"REVOKE ALL ON DATABASE " + Database + " FROM PUBLIC", // applications have databases of their own
	} {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("create database: %w", err)
		}
	}
	return nil
}

// createStatements lets pgctl tune see the statistics of statements, which are those of all
// databases, in the cluster's own. A cluster does without them where it must.
func (l *leader) createStatements(ctx context.Context) {
	err := l.dialer.within(ctx, Database, func(conn *pgx.Conn) error {
		there, err := queryBool(ctx, conn, "SELECT EXISTS (SELECT FROM pg_available_extensions WHERE name = $1)", pgconf.StatementsLibrary)
		if err == nil && there {
			_, err = conn.Exec(ctx, "CREATE EXTENSION IF NOT EXISTS "+pgconf.StatementsLibrary+" SCHEMA public")
		}
		return err
	})
	if err != nil {
		l.log.WarnContext(ctx, "no statistics of statements", "error", err)
	}
}

func queryBool(ctx context.Context, conn *pgx.Conn, sql string, args ...any) (bool, error) {
	var b bool
	err := conn.QueryRow(ctx, sql, args...).Scan(&b)
	return b, err
}

// lastLines shortens a program's output to what says why it failed.
func lastLines(out string) string {
	lines := strings.Split(strings.TrimSpace(out), "\n")
	return strings.Join(lines[max(0, len(lines)-4):], "; ")
}
