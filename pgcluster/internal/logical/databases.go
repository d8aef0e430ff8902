package logical

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
)

// DatabasesSQL lists the databases to replicate. It omits templates, because a session in a template blocks CREATE
// DATABASE. A datconnlimit of -2 marks a database whose DROP DATABASE was interrupted.
const DatabasesSQL = `SELECT datname::text FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2 ORDER BY 1`

// database is a row of pg_database.
type database struct {
	OID       uint32
	Name      string
	AllowConn bool // The database allows connections.
	Template  bool
	Invalid   bool // A DROP DATABASE has begun and not finished.
}

func (d database) allowsConnections() bool { return d.AllowConn && !d.Invalid }

// isReplicated is the Go equivalent of the condition in DatabasesSQL.
func (d database) isReplicated() bool { return d.allowsConnections() && !d.Template }

func (d database) identifier() string { return pgx.Identifier{d.Name}.Sanitize() }

// withEitherConn runs do in the first database, or in the second if the connection fails. Users may have dropped either
// database.
func (srv Server) withEitherConn(ctx context.Context, first, second string, do func(*pgx.Conn) error) error {
	connected := false
	attempt := func(conn *pgx.Conn) error {
		connected = true
		return do(conn)
	}
	err := srv.withConn(ctx, first, attempt)
	if connected {
		return err
	}
	if secondErr := srv.withConn(ctx, second, attempt); connected {
		return secondErr
	}
	return err
}

func (srv Server) listDatabases(ctx context.Context) (databases []database, err error) {
	err = srv.withEitherConn(ctx, "postgres", "template1", func(conn *pgx.Conn) (err error) {
		databases, err = collectRows[database](ctx, conn, `SELECT oid, datname::text, datallowconn, datistemplate, datconnlimit = -2 FROM pg_database ORDER BY 2`)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list databases: %w", err)
	}
	return databases, nil
}

// forEachDatabase runs do sequentially in each database for which include returns true.
func (srv Server) forEachDatabase(ctx context.Context, include func(database) bool, do func(*pgx.Conn) error) error {
	databases, err := srv.listDatabases(ctx)
	if err != nil {
		return err
	}
	for _, d := range databases {
		if !include(d) {
			continue
		}
		if err := srv.withConn(ctx, d.Name, do); err != nil {
			return fmt.Errorf("database %s: %w", d.Name, err)
		}
	}
	return nil
}

// matchDatabases repeats on the target server (To) the drops and renames of databases on the source server (From). It
// returns the names of the databases that can be replicated. For each other database, gaps has the reason why it cannot.
func (s Stream) matchDatabases(ctx context.Context) (names, gaps []string, err error) {
	sources, err := s.From.listDatabases(ctx)
	if err != nil {
		return nil, nil, err
	}
	copies, err := s.To.listDatabases(ctx)
	if err != nil {
		return nil, nil, err
	}
	sources = slices.DeleteFunc(sources, func(d database) bool { return d.Invalid })
	copies = slices.DeleteFunc(copies, func(d database) bool { return !d.AllowConn || d.Template })
	renames := map[database]database{}
	for _, c := range copies {
		switch source, found := findDatabase(sources, c.OID); {
		case !found:
			err = cmp.Or(err, s.dropCopy(ctx, c))
		case source.Name != c.Name:
			renames[c] = source
		}
	}
	for _, source := range sources {
		switch _, copied := findDatabase(copies, source.OID); {
		case copied && source.isReplicated():
			names = append(names, source.Name)
		case copied:
			gaps = append(gaps, "database "+source.Name+" has become a template or no longer allows connections")
		case source.isReplicated():
			gaps = append(gaps, "database "+source.Name+" is new")
		}
	}
	if err == nil && len(renames) > 0 {
		err = s.renameCopies(ctx, renames)
	}
	return names, gaps, err
}

func findDatabase(databases []database, oid uint32) (database, bool) {
	i := slices.IndexFunc(databases, func(d database) bool { return d.OID == oid })
	if i < 0 {
		return database{}, false
	}
	return databases[i], true
}

// dropCopy drops a database on To. PostgreSQL refuses that while the database has a subscription.
func (s Stream) dropCopy(ctx context.Context, d database) (err error) {
	if !d.Invalid {
		err = s.To.withConn(ctx, d.Name, func(conn *pgx.Conn) error { return s.unsubscribe(ctx, conn) })
	}
	if err == nil {
		err = s.To.withEitherConn(ctx, "template1", "postgres", func(conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, `DROP DATABASE `+d.identifier()+` WITH (FORCE)`)
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("cannot drop the copy of database %s: %w", d.Name, err)
	}
	return nil
}

// renameCopies gives each database on To the name of its source, in one transaction. Databases may
// have swapped names, so each gets a temporary name first.
func (s Stream) renameCopies(ctx context.Context, renames map[database]database) error {
	var toTemporary, toFinal []string
	for c, source := range renames {
		temporary := fmt.Sprintf("%s_%d", s.name(), c.OID)
		toTemporary = append(toTemporary,
			fmt.Sprintf(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datid = '%d'`, c.OID),
			`ALTER DATABASE `+c.identifier()+` RENAME TO `+temporary)
		toFinal = append(toFinal, `ALTER DATABASE `+temporary+` RENAME TO `+source.identifier())
	}
	err := s.To.withEitherConn(ctx, "template1", "postgres", func(conn *pgx.Conn) error {
		return poll.Until(ctx, 10*time.Millisecond, func(ctx context.Context) (bool, error) {
			_, err := conn.Exec(ctx, strings.Join(slices.Concat(toTemporary, toFinal), ";"))
			if isObjectInUse(err) { // The apply worker has restarted.
				return false, nil
			}
			return true, err
		})
	})
	if err != nil {
		return fmt.Errorf("cannot rename the copies of databases: %w", err)
	}
	return nil
}
