package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// hostCheck holds the host against what is replicated to it and what runs on it: locales,
// libraries, and the version of PostgreSQL. It belongs to the caretaker's loop.
type hostCheck struct {
	binDir    func() string
	owner     userfs.Owner
	dialer    *dialer
	publisher *publisher

	program os.FileInfo // that was asked for its version
}

// checkVersion reports which PostgreSQL runs, and which one is installed.
func (h *hostCheck) checkVersion(conn *pgx.Conn) error {
	running := conn.PgConn().ParameterStatus("server_version")
	there := h.publisher.Report().Installed
	now, err := os.Stat(filepath.Join(h.binDir(), "postgres"))
	if err == nil && (!os.SameFile(h.program, now) || !h.program.ModTime().Equal(now.ModTime())) {
		var told string
		if told, err = installed.Ask(h.binDir(), h.owner.Credential); err == nil {
			there = told
			h.program = now
		}
	}
	h.publisher.publish(func(r *pgcluster.Report) { r.Version, r.Installed = running, there })
	if err != nil {
		return fmt.Errorf("ask the installed PostgreSQL for its version: %w", err)
	}
	return nil
}

// A look into a database costs a session, so one in which nothing was amiss waits longer.
const (
	wellInterval     = time.Minute
	amissInterval    = 4 * time.Second
	databasesPerLook = 4
)

type database struct{ Name, Collate, Ctype string }

// databaseNeeds is what was found in a database.
type databaseNeeds struct {
	due        time.Time
	lacks      []string
	collations []string // of another version than this host has
}

const (
	databasesSQL = `SELECT datname::text, datcollate, datctype FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2`

	databaseCollationsSQL = `
SELECT datname::text FROM pg_database
WHERE datallowconn AND datcollversion IS NOT NULL AND datcollversion IS DISTINCT FROM pg_database_collation_actual_version(oid)`

	// Those that people or extensions have added. A bare name may be anywhere in dynamic_library_path.
	missingLibrariesSQL = `
SELECT probin FROM (SELECT DISTINCT probin FROM pg_proc WHERE oid >= 16384 AND probin ~ '^(\$libdir)?/') p,
	replace(probin, '$libdir', (SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR')) path
WHERE (pg_stat_file(path || '.so', true)).size IS NULL AND (pg_stat_file(path, true)).size IS NULL`

	usedCollationsSQL = `
SELECT format('%s.%I', collnamespace::regnamespace, collname), coalesce(collcollate, collname::text),
	coalesce(collversion <> pg_collation_actual_version(oid), false)
FROM pg_collation WHERE oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass)`
)

// checkDatabases looks into the databases whose turn it is, and reports what all of them need.
func (h *hostCheck) checkDatabases(ctx context.Context, conn *pgx.Conn, known map[database]databaseNeeds) error {
	rows, err := conn.Query(ctx, databasesSQL)
	if err != nil {
		return fmt.Errorf("list databases: %w", err)
	}
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[database])
	if err != nil {
		return fmt.Errorf("list databases: %w", err)
	}
	maps.DeleteFunc(known, func(d database, _ databaseNeeds) bool { return !slices.Contains(all, d) })
	if len(known) < len(all) { // who makes a database is changing others too, as likely as not
		for _, d := range all {
			known[d] = databaseNeeds{lacks: known[d].lacks, collations: known[d].collations}
		}
	}
	slices.SortFunc(all, func(a, b database) int { return known[a].due.Compare(known[b].due) })
	var errs []error
	for _, d := range all[:min(len(all), databasesPerLook)] {
		if time.Now().After(known[d].due) {
			known[d], err = h.lookInto(ctx, d, known[d])
			errs = append(errs, err)
		}
	}
	changed, err := names(ctx, conn, databaseCollationsSQL)
	var lacks []string
	for _, n := range known {
		lacks, changed = append(lacks, n.lacks...), append(changed, n.collations...)
	}
	slices.Sort(lacks)
	slices.Sort(changed)
	h.publisher.publish(func(r *pgcluster.Report) { r.Lacks, r.Collations = slices.Compact(lacks), changed })
	return errors.Join(append(errs, err)...)
}

// lookInto returns what d needs; what was found before, if it cannot be asked.
func (h *hostCheck) lookInto(ctx context.Context, d database, before databaseNeeds) (databaseNeeds, error) {
	var n databaseNeeds
	err := h.dialer.within(ctx, d.Name, func(conn *pgx.Conn) error { return n.find(ctx, conn, d.Name) })
	for _, locale := range []string{d.Collate, d.Ctype} {
		if lacksLocale(err, locale) {
			n.lack("locale", locale, d.Name)
			err = nil
		}
	}
	if err != nil {
		n, err = before, fmt.Errorf("look into database %s: %w", d.Name, err)
	}
	n.due = time.Now().Add(wellInterval)
	if len(n.lacks)+len(n.collations) > 0 {
		n.due = time.Now().Add(amissInterval)
	}
	return n, err
}

func (n *databaseNeeds) lack(kind, name, database string) {
	n.lacks = append(n.lacks, fmt.Sprintf("%s %s (database %s)", kind, name, database))
}

func (n *databaseNeeds) find(ctx context.Context, conn *pgx.Conn, database string) error {
	libraries, err := names(ctx, conn, missingLibrariesSQL)
	if err != nil {
		return err
	}
	for _, name := range libraries {
		n.lack("library", name, database)
	}
	rows, err := conn.Query(ctx, usedCollationsSQL)
	if err != nil {
		return err
	}
	used, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct {
		Name, Locale string
		Changed      bool
	}])
	if err != nil {
		return err
	}
	for _, c := range used {
		// Nothing but a comparison loads the locale.
		_, err := conn.Exec(ctx, "SELECT 'a' < 'b' COLLATE "+c.Name)
		switch {
		case lacksLocale(err, c.Locale):
			n.lack("locale", c.Locale, database)
		case err != nil:
			return err
		case c.Changed:
			n.collations = append(n.collations, fmt.Sprintf("%s (collation %s)", database, c.Name))
		}
	}
	return nil
}

// lacksLocale reports whether err says, in whatever language, that the host does not have it.
func lacksLocale(err error, locale string) bool {
	answer, ok := errors.AsType[*pgconn.PgError](err)
	// At a login the error has no code of its own.
	return ok && (answer.Code == pgerrcode.InvalidParameterValue || answer.Code == pgerrcode.InternalError) &&
		len(locale) > len("C") && strings.Contains(answer.Message+answer.Detail, locale)
}
