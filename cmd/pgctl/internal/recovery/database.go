package recovery

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/words"
)

// stagingDatabase is the name of a database until it is complete. The name is fixed, so that a restore can remove what a
// killed restore has left.
const stagingDatabase = "xpd_restoring"

const dropStagingSQL = "DROP DATABASE IF EXISTS " + stagingDatabase + " WITH (FORCE)"

// DatabaseRequest names the database to create on the primary.
type DatabaseRequest struct {
	Name    string
	Replace bool // allows a live database of that name to be replaced
	DryRun  bool
}

// DatabaseResult describes the restore of a database.
type DatabaseResult struct {
	Database string   `json:"database"`
	Bytes    int64    `json:"bytes"` // the size of the source database
	Tables   int      `json:"tables"`
	KeptAs   string   `json:"kept_as,omitempty"` // the new name of the replaced database
	Warnings []string `json:"warnings,omitempty"`
}

// LiveDatabase describes the database that a restore would replace.
type LiveDatabase struct {
	Exists   bool
	Sessions int
	Warnings []string
}

const liveDatabaseSQL = `
SELECT datconnlimit = -2,
	(SELECT count(*) FROM pg_stat_activity WHERE datid = d.oid AND backend_type = 'client backend'),
	ARRAY(SELECT quote_literal(gid) FROM pg_prepared_xacts WHERE database = datname ORDER BY 1),
	ARRAY(SELECT quote_ident(subname) FROM pg_subscription WHERE subdbid = d.oid AND subenabled ORDER BY 1),
	ARRAY(SELECT quote_ident(subname) FROM pg_subscription WHERE subdbid = d.oid AND NOT subenabled ORDER BY 1),
	ARRAY(SELECT slot_name::text FROM pg_replication_slots WHERE datoid = d.oid AND NOT starts_with(slot_name, '` + upgradePrefix + `') ORDER BY 1)
FROM pg_database d WHERE datname = $1`

// InspectDatabase describes a database of the primary. It returns an error if a restore could not replace the database.
func (r *Restorer) InspectDatabase(ctx context.Context, name string) (LiveDatabase, error) {
	if len(name) > maxNameBytes || name == stagingDatabase {
		return LiveDatabase{}, fmt.Errorf("a restored database cannot have the name %q: choose a name of at most %d bytes other than %s", name, maxNameBytes, stagingDatabase)
	}
	live := LiveDatabase{Exists: true}
	var invalid bool
	var prepared, subscriptions, disabled, slots []string
	switch err := r.lock.QueryRow(ctx, liveDatabaseSQL, name).Scan(&invalid, &live.Sessions, &prepared, &subscriptions, &disabled, &slots); {
	case errors.Is(err, pgx.ErrNoRows):
		return LiveDatabase{}, nil
	case err != nil:
		return live, fmt.Errorf("inspect database %q on the primary: %w", name, err)
	case invalid:
		return live, fmt.Errorf("database %q is invalid, because a DROP DATABASE was interrupted: run DROP DATABASE again first", name)
	case len(prepared) > 0:
		return live, fmt.Errorf("database %q has prepared transactions (%s): commit them or roll them back first", name, words.ShortList(prepared))
	case len(subscriptions) > 0:
		return live, fmt.Errorf("database %q has enabled subscriptions (%s): run ALTER SUBSCRIPTION ... DISABLE first", name, words.ShortList(subscriptions))
	case len(slots) > 0:
		live.Warnings = append(live.Warnings, "these logical replication slots stay with the replaced database and retain WAL until you drop them, "+
			"and their consumers must start from scratch: "+words.ShortList(slots))
	}
	if len(disabled) > 0 {
		live.Warnings = append(live.Warnings, "these subscriptions stay with the replaced database, and their publishers retain WAL until you open "+
			"that database with ALLOW_CONNECTIONS true and run DROP SUBSCRIPTION there: "+words.ShortList(disabled))
	}
	return live, nil
}

// RestoreDatabase copies the source database into the primary. The sessions of a replaced database end, and that
// database is renamed and closed. After an error other than ErrUnknownOutcome, the primary is unchanged.
func (r *Restorer) RestoreDatabase(ctx context.Context, conninfo Conninfo, request DatabaseRequest) (DatabaseResult, error) {
	from, err := openSource(ctx, conninfo)
	if err != nil {
		return DatabaseResult{}, err
	}
	defer from.conn.Close(ctx)
	admin, err := r.connectToPrimary(ctx, "")
	if err != nil {
		return DatabaseResult{}, err
	}
	defer admin.Close(ctx)
	if !request.DryRun {
		if err := execAll(ctx, admin, dropStagingSQL); err != nil {
			return DatabaseResult{}, fmt.Errorf("drop what an interrupted restore has left: %w", err)
		}
	}
	p, result, err := r.planDatabase(ctx, from, admin, request)
	if err != nil || request.DryRun {
		return result, err
	}
	cron, err := r.setCronAside(ctx, from)
	if err != nil {
		return result, err
	}
	err = execAll(ctx, admin, "CREATE DATABASE "+stagingDatabase+" TEMPLATE template0 CONNECTION LIMIT 0 "+p.CreateOptions)
	if err == nil {
		err = copySettings(ctx, from, admin) // The sessions that load the database start with these settings.
	}
	if err == nil {
		var warnings []string
		warnings, err = r.loadDatabase(ctx, from, p)
		result.Warnings = append(result.Warnings, warnings...)
	}
	if err == nil {
		err = r.swapDatabase(ctx, from, admin, p, &result)
	}
	if err != nil {
		return result, errors.Join(err, r.dropStaging(ctx))
	}
	if cron != nil {
		if err := r.restoreCron(ctx, cron, request.Name); err != nil {
			result.Warnings = append(result.Warnings, "the extension pg_cron and its jobs are not restored: "+err.Error())
		}
	}
	return result, nil
}

// planDatabase checks that the restore is possible, and returns the expected result.
func (r *Restorer) planDatabase(ctx context.Context, from *source, admin *pgx.Conn, request DatabaseRequest) (properties, DatabaseResult, error) {
	found, err := queryStructs[properties](ctx, from.conn, propertiesSQL)
	if err != nil {
		return properties{}, DatabaseResult{}, fmt.Errorf("read the properties of the restored database: %w", err)
	}
	p, name := found[0], request.Name
	live, err := r.InspectDatabase(ctx, name)
	result := DatabaseResult{Database: name, Bytes: p.Bytes, Tables: p.Tables, Warnings: live.Warnings}
	if live.Exists && !request.Replace {
		return p, result, newCreatedMeanwhileError(name)
	}
	if err == nil && live.Exists {
		result.KeptAs, err = chooseKeptName(ctx, admin, name, databaseExistsSQL)
	}
	if len(p.Unlogged) > 0 {
		result.Warnings = append(result.Warnings, unloggedWarning+words.ShortList(p.Unlogged))
	}
	if len(p.Subscriptions) > 0 {
		result.Warnings = append(result.Warnings, "subscriptions are not restored, because they cannot resume at an earlier position: "+words.ShortList(p.Subscriptions))
	}
	if len(p.Extensions) > 0 {
		result.Warnings = append(result.Warnings, "extensions are restored in their default versions: "+strings.Join(p.Extensions, ", "))
	}
	if len(p.Generated) > 0 {
		result.Warnings = append(result.Warnings, generatedWarning+words.ShortList(p.Generated))
	}
	if p.HasTracking && live.Exists {
		result.Warnings = append(result.Warnings, trackingWarning)
	}
	return p, result, errors.Join(err, checkRequirements(ctx, from, admin), r.checkDiskSpace(p.Bytes))
}

func newCreatedMeanwhileError(name string) error {
	return fmt.Errorf("database %q was created during the restore: stop whatever has created that database, and run the restore again", name)
}

const unloggedWarning = "backups and standbys do not have the rows of unlogged tables, so these tables are restored empty: "

const trackingWarning = "this database uses SQL tracking, and a restore does not change the recorded events: if tracked orders change, " +
	"reports are wrong until you correct them as docs/operations/sql-tracking.md describes under \"Copies and restores\""

const generatedWarning = "generated columns are computed again, so these columns change if their functions were replaced after the rows were written: "

// dropStaging drops the incomplete database, even if ctx has ended.
func (r *Restorer) dropStaging(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	conn, err := r.connectToPrimary(ctx, "")
	if err == nil {
		defer conn.Close(ctx)
		err = execAll(ctx, conn, dropStagingSQL)
	}
	if err != nil {
		return fmt.Errorf("cannot drop the incomplete database %s, which the next restore of a database will drop: %w", stagingDatabase, err)
	}
	return nil
}
