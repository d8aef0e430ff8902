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
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// hostCheck checks that the host has the locales, libraries and time zones that the databases need, and reports the installed
// PostgreSQL version. Only the maintainer's loop uses it.
type hostCheck struct {
	binDir    func() string
	owner     userfs.Owner
	dialer    *dialer
	publisher *publisher
	settings  *pgconf.UserSettings

	zones  timeZoneCheck
	binary os.FileInfo // the postgres binary whose version was last read
}

// checkVersion reports the running and the installed PostgreSQL versions.
func (h *hostCheck) checkVersion(conn *pgx.Conn) error {
	running := conn.PgConn().ParameterStatus("server_version")
	installedVersion := h.publisher.Report().Installed
	info, err := os.Stat(filepath.Join(h.binDir(), "postgres"))
	if err == nil && (!os.SameFile(h.binary, info) || !h.binary.ModTime().Equal(info.ModTime())) {
		var version string
		if version, err = installed.QueryVersion(h.binDir(), h.owner.Credential); err == nil {
			installedVersion = version
			h.binary = info
		}
	}
	h.publisher.publish(func(r *pgcluster.Report) { r.Version, r.Installed = running, installedVersion })
	if err != nil {
		return fmt.Errorf("read the version of the installed PostgreSQL binaries: %w", err)
	}
	return nil
}

// Inspecting a database costs a session, so a database without problems is inspected less often.
const (
	healthyDatabaseInterval = time.Minute
	problemDatabaseInterval = 4 * time.Second
	databasesPerRound       = 4 // the most databases that one call of checkDatabases inspects
)

// database is a row of databasesSQL: the name of a database, and its locales LC_COLLATE and LC_CTYPE.
type database struct{ Name, Collate, Ctype string }

// databaseNeeds is the result of inspecting one database.
type databaseNeeds struct {
	due        time.Time // when to inspect the database again
	missing    []string  // locales and libraries that the host does not have
	collations []string  // collations whose version differs from the host's
}

const (
	// databasesSQL lists the databases to inspect. A connection limit of -2 marks a database whose DROP was interrupted.
	databasesSQL = `SELECT datname::text, datcollate, datctype FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2`

	// databaseCollationsSQL lists the databases whose default collation has a different version on this host.
	databaseCollationsSQL = `
SELECT datname::text FROM pg_database
WHERE datallowconn AND datcollversion IS NOT NULL AND datcollversion IS DISTINCT FROM pg_database_collation_actual_version(oid)`

	// missingLibrariesSQL lists the missing libraries of functions that users or extensions added. It skips bare
	// library names, which could be anywhere in dynamic_library_path. OIDs below 16384 belong to built-in objects.
	missingLibrariesSQL = `
SELECT probin FROM (SELECT DISTINCT probin FROM pg_proc WHERE oid >= 16384 AND probin ~ '^(\$libdir)?/') p,
	replace(probin, '$libdir', ` + installedLibDirSQL + `) path
WHERE (pg_stat_file(path || '.so', true)).size IS NULL AND (pg_stat_file(path, true)).size IS NULL`

	// usedCollationsSQL lists the collations in use: the qualified name, the locale, and whether the version differs on this host.
	usedCollationsSQL = `
SELECT format('%s.%I', collnamespace::regnamespace, collname), coalesce(collcollate, collname::text),
	coalesce(collversion <> pg_collation_actual_version(oid), false)
FROM pg_collation WHERE oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass)`
)

// checkDatabases inspects the databases that are due, and updates their results in known. It publishes the missing locales,
// libraries and time zones (Report.Lacks) and the changed collations of all databases.
func (h *hostCheck) checkDatabases(ctx context.Context, conn *pgx.Conn, known map[database]databaseNeeds) error {
	rows, err := conn.Query(ctx, databasesSQL)
	if err != nil {
		return fmt.Errorf("list databases: %w", err)
	}
	databases, err := pgx.CollectRows(rows, pgx.RowToStructByPos[database])
	if err != nil {
		return fmt.Errorf("list databases: %w", err)
	}
	maps.DeleteFunc(known, func(d database, _ databaseNeeds) bool { return !slices.Contains(databases, d) })
	if len(known) < len(databases) { // a new database suggests changes in other databases too, so all become due
		for _, d := range databases {
			known[d] = databaseNeeds{missing: known[d].missing, collations: known[d].collations}
		}
	}
	slices.SortFunc(databases, func(a, b database) int { return known[a].due.Compare(known[b].due) })
	var errs []error
	for _, d := range databases[:min(len(databases), databasesPerRound)] {
		if time.Now().After(known[d].due) {
			known[d], err = h.inspectDatabase(ctx, d, known[d])
			errs = append(errs, err)
		}
	}
	errs = append(errs, h.zones.refresh(ctx, conn, h.settings.ClusterConfig().Settings["timezone"]))
	changed, err := queryStrings(ctx, conn, databaseCollationsSQL)
	missing := slices.Clone(h.zones.missing)
	for _, n := range known {
		missing, changed = append(missing, n.missing...), append(changed, n.collations...)
	}
	slices.Sort(missing)
	slices.Sort(changed)
	h.publisher.publish(func(r *pgcluster.Report) {
		r.Lacks, r.Collations, r.LacksLegacyZones = slices.Compact(missing), changed, h.zones.lacksLegacy
	})
	return errors.Join(append(errs, err)...)
}

// inspectDatabase returns the problems found in d. If d cannot be queried, it returns the previous result.
func (h *hostCheck) inspectDatabase(ctx context.Context, d database, before databaseNeeds) (databaseNeeds, error) {
	var n databaseNeeds
	err := h.dialer.withDatabase(ctx, d.Name, func(conn *pgx.Conn) error { return n.collect(ctx, conn, d.Name) })
	for _, locale := range []string{d.Collate, d.Ctype} {
		if isMissingLocale(err, locale) {
			n.addMissing("locale", locale, d.Name)
			err = nil
		}
	}
	if err != nil {
		n, err = before, fmt.Errorf("cannot check the locales and libraries of database %s: %w", d.Name, err)
	}
	n.due = time.Now().Add(healthyDatabaseInterval)
	if len(n.missing)+len(n.collations) > 0 {
		n.due = time.Now().Add(problemDatabaseInterval)
	}
	return n, err
}

// addMissing records a missing dependency, whose kind is "locale" or "library". The controller compares these texts
// between nodes, so the format must not change.
func (n *databaseNeeds) addMissing(kind, name, database string) {
	n.missing = append(n.missing, fmt.Sprintf("%s %s (database %s)", kind, name, database))
}

// collect adds the missing libraries and locales and the changed collations of the database that conn is connected to.
func (n *databaseNeeds) collect(ctx context.Context, conn *pgx.Conn, database string) error {
	libraries, err := queryStrings(ctx, conn, missingLibrariesSQL)
	if err != nil {
		return err
	}
	for _, name := range libraries {
		n.addMissing("library", name, database)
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
		// Only a comparison makes PostgreSQL load the locale.
		_, err := conn.Exec(ctx, "SELECT 'a' < 'b' COLLATE "+c.Name)
		switch {
		case isMissingLocale(err, c.Locale):
			n.addMissing("locale", c.Locale, database)
		case err != nil:
			return err
		case c.Changed:
			n.collations = append(n.collations, fmt.Sprintf("%s (collation %s)", database, c.Name))
		}
	}
	return nil
}

// isMissingLocale reports whether err says that the host lacks the locale. It works for messages in any language.
func isMissingLocale(err error, locale string) bool {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	// During login, the error has no specific code.
	codeMatches := ok && (pgErr.Code == pgerrcode.InvalidParameterValue || pgErr.Code == pgerrcode.InternalError)
	return codeMatches && len(locale) > len("C") && strings.Contains(pgErr.Message+pgErr.Detail, locale)
}
