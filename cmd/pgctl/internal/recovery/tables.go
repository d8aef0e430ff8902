package recovery

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/words"
)

// TableRequest selects the tables and rows to restore.
type TableRequest struct {
	Database string   // the live database
	Tables   []string // names with or without a schema; each includes its partitions and inheritance children
	// MissingRows only inserts the rows whose key a live table lacks. Otherwise each table gets exactly the source's rows.
	MissingRows bool
	WithoutKey  bool   // with MissingRows, compares whole rows in tables that have no key
	Where       string // with MissingRows, an SQL condition that limits the source's rows
	DryRun      bool
}

// TableChange describes the restore of one table.
type TableChange struct {
	Table     string `json:"table"`
	Created   bool   `json:"created"`
	Inserted  int64  `json:"inserted_rows"`
	Removed   int64  `json:"removed_rows"`      // the live rows that were added or changed after the target
	KeptIn    string `json:"kept_in,omitempty"` // the table that holds the removed rows
	Differing int64  `json:"differing_rows"`    // with MissingRows, the live rows that have other values than in the source
}

// TableResult describes the restore of tables.
type TableResult struct {
	Database   string        `json:"database"`
	Tables     []TableChange `json:"tables"`
	Dependents []string      `json:"dependents,omitempty"`  // the objects that were restored with dropped tables
	KeptSchema string        `json:"kept_schema,omitempty"` // the schema that holds the removed rows
	// Checked is false for a dry run that has not tested the constraints, because the test would have blocked writes.
	Checked  bool     `json:"constraints_checked"`
	Warnings []string `json:"warnings,omitempty"`
}

// A lock request makes the application's later requests wait, so a restore gives up soon and tries again.
const (
	lockTimeout  = 2 * time.Second
	lockAttempts = 10
)

// tableRestore is the state of one call of RestoreTables. All work on the live database happens in one transaction.
type tableRestore struct {
	TableRequest

	from     *source
	live     *pgx.Conn
	progress func(step string)

	tables      []*table
	definitions definitions
	triggers    []override
	foreignKeys map[*table][]foreignKey
	sequences   []sequenceState
	searchPath  string
	keptSchema  string
	published   bool // a publication covers all tables, including new ones
	result      TableResult
}

// CheckDatabase returns an error if the primary has no database of that name to restore tables into.
func (r *Restorer) CheckDatabase(ctx context.Context, name string) error {
	if exists, err := queryValue[bool](ctx, r.lock, databaseExistsSQL, name); err != nil || exists {
		return err
	}
	return fmt.Errorf("database %q does not exist on the primary: to restore the whole database, omit --table", name)
}

// RestoreTables copies tables or their missing rows from the source database into a live database, in one transaction. It
// creates the tables that have been dropped. After an error other than ErrUnknownOutcome, all tables are unchanged.
func (r *Restorer) RestoreTables(ctx context.Context, conninfo Conninfo, request TableRequest) (TableResult, error) {
	from, err := openSource(ctx, conninfo)
	if err != nil {
		return TableResult{}, err
	}
	defer from.conn.Close(ctx)
	live, err := r.connectToPrimary(ctx, request.Database)
	if err != nil {
		return TableResult{}, err
	}
	defer live.Close(ctx)
	tx, err := live.Begin(ctx)
	if err != nil {
		return TableResult{}, err
	}
	defer tx.Rollback(ctx) //nolint:errcheck // does nothing after a commit
	x := &tableRestore{
		TableRequest: request, from: from, live: live, progress: r.progress,
		foreignKeys: map[*table][]foreignKey{}, result: TableResult{Database: request.Database},
	}
	r.progress("reading the definitions")
	if err := from.adoptSettings(ctx, live); err != nil {
		return TableResult{}, err
	}
	if err := x.plan(ctx, r); err != nil {
		return TableResult{}, err
	}
	eventTriggers, err := queryStructs[override](ctx, live, eventTriggersSQL)
	if err != nil {
		return TableResult{}, err
	}
	if err := withOverrides(ctx, live, eventTriggers, func() error { return x.run(ctx) }); err != nil {
		return TableResult{}, err
	}
	if x.DryRun {
		return x.result, nil
	}
	return x.result, r.commit(ctx, tx)
}

// plan reads everything from the catalogs of both databases that the restore needs.
func (x *tableRestore) plan(ctx context.Context, r *Restorer) error {
	relations, err := x.from.findTables(ctx, x.Tables)
	if err != nil {
		return err
	}
	if x.tables, err = groupTables(ctx, x.live, relations); err != nil {
		return err
	}
	if x.searchPath, err = x.from.readSearchPath(ctx); err != nil {
		return err
	}
	var dropped []relation
	var schemas []string
	var size int64
	for _, t := range x.tables {
		if err := x.planTable(ctx, t); err != nil {
			return err
		}
		if size += t.Bytes; t.dropped {
			dropped = append(dropped, t.relation)
		} else {
			size += 2 * t.Bytes // The temporary tables hold all rows once, and the missing rows a second time.
		}
		if !slices.Contains(schemas, t.Schema) {
			schemas, x.searchPath = append(schemas, t.Schema), x.searchPath+", "+quoteText(t.Schema)
		}
	}
	if x.definitions, err = r.planDefinitions(ctx, x.from, x.live, dropped); err != nil {
		return err
	}
	if x.keptSchema, err = chooseKeptName(ctx, x.live, "xpd", "SELECT to_regnamespace($1) IS NOT NULL"); err != nil {
		return err
	}
	if x.published, err = queryValue[bool](ctx, x.live, "SELECT EXISTS (SELECT FROM pg_publication WHERE puballtables)"); err != nil {
		return err
	}
	hasTracking, err := queryValue[bool](ctx, x.live, "SELECT "+hasTrackingSQL)
	if err != nil {
		return err
	}
	if hasTracking {
		x.result.Warnings = append(x.result.Warnings, trackingWarning)
	}
	return r.checkDiskSpace(size)
}

// subscriptionsSQL lists the subscriptions that write to the table $1, its partitions or its parents.
const subscriptionsSQL = `
SELECT DISTINCT quote_ident(subname) FROM pg_subscription s JOIN pg_subscription_rel ON srsubid = s.oid
WHERE NOT starts_with(subname, '` + upgradePrefix + `') AND srrelid IN (
	SELECT $1::text::regclass UNION SELECT relid FROM pg_partition_tree($1::text::regclass) UNION SELECT relid FROM pg_partition_ancestors($1::text::regclass))`

func (x *tableRestore) planTable(ctx context.Context, t *table) error {
	warnings, err := t.planColumns(ctx, x.from, x.live, x.MissingRows)
	if err != nil {
		return err
	}
	if t.Unlogged {
		warnings = append(warnings, unloggedWarning+t.Name)
	}
	sequences, err := planSequences(ctx, x.from, x.live, t)
	x.sequences, x.result.Warnings = append(x.sequences, sequences...), append(x.result.Warnings, warnings...)
	if err != nil || t.dropped {
		return err
	}
	if x.MissingRows {
		if err := t.planKey(ctx, x.live, x.WithoutKey); err != nil {
			return err
		}
	}
	if t.subscriptions, err = queryValues[string](ctx, x.live, subscriptionsSQL, t.Name); err != nil {
		return err
	}
	triggers, err := queryStructs[override](ctx, x.live, tableTriggersSQL, t.Name)
	if err != nil {
		return err
	}
	x.triggers = append(x.triggers, triggers...)
	x.foreignKeys[t], err = queryStructs[foreignKey](ctx, x.live, foreignKeysSQL, t.Name)
	return err
}

// run loads the rows without blocking the application, and then changes the live tables.
func (x *tableRestore) run(ctx context.Context) error {
	setPath := "SET LOCAL search_path = " + x.searchPath // for the user's condition, and for functions in constraints and indexes
	if err := execAll(ctx, x.from.conn, setPath); err != nil {
		return err
	}
	err := execAll(ctx, x.live, setPath, "SET CONSTRAINTS ALL IMMEDIATE", "CREATE TABLE "+insertedRows+" (rel oid, tid tid)", x.definitions.create)
	if err != nil {
		return fmt.Errorf("create the dropped tables: %w\nCreate the missing object first, or restore the database under another name with --as", err)
	}
	for _, t := range x.tables {
		x.progress("copying rows: " + t.Name)
		if err := x.loadRows(ctx, t); err != nil {
			return fmt.Errorf("copy the rows of %s: %w", t.Name, err)
		}
	}
	if x.definitions.index != "" {
		x.progress("creating indexes")
	}
	if err := execAll(ctx, x.live, x.definitions.index, fmt.Sprintf("SET LOCAL lock_timeout = %d", lockTimeout.Milliseconds())); err != nil {
		return err
	}
	if err := x.applyWithRetries(ctx); err != nil {
		return err
	}
	x.summarize()
	if x.DryRun {
		return nil // A rollback would not undo the changes to sequences.
	}
	if err := execAll(ctx, x.live, "SET LOCAL search_path = pg_catalog"); err != nil {
		return err
	}
	return advanceSequences(ctx, x.live, x.sequences)
}

func (x *tableRestore) loadRows(ctx context.Context, t *table) (err error) {
	switch {
	case !t.dropped:
		return t.stageRows(ctx, x.from, x.live, x.Where, x.progress)
	case t.Kind == kindPartitioned || t.Unlogged:
		return nil
	case x.DryRun:
		t.change.Inserted, err = queryValue[int64](ctx, x.from.conn, "SELECT count(*)"+t.sourceRows(x.Where))
		return err
	}
	if t.change.Inserted, err = t.copyRows(ctx, x.from, x.live, t.Name, x.Where, x.progress); err != nil {
		return err
	}
	return execAll(ctx, x.live, "ANALYZE "+t.Name)
}

// applyWithRetries calls apply in a subtransaction, so that the loaded rows survive a conflict with the application's locks.
func (x *tableRestore) applyWithRetries(ctx context.Context) error {
	warnings := slices.Clip(x.result.Warnings)
	for attempt := 1; ; attempt++ {
		x.result.Warnings, x.result.Dependents, x.result.KeptSchema = warnings, nil, ""
		err := x.inSavepoint(ctx, func() error { return x.apply(ctx) })
		if !hasCode(err, codeLockTimeout, codeDeadlock) {
			return err
		}
		if attempt == lockAttempts {
			return fmt.Errorf("other sessions hold locks that the restore needs: end the long transactions that pgctl top shows, and try again (%w)", err)
		}
		x.progress(fmt.Sprintf("waiting for other sessions to release their locks: attempt %d of %d", attempt+1, lockAttempts))
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(lockTimeout):
		}
	}
}

func (x *tableRestore) inSavepoint(ctx context.Context, do func() error) error {
	if err := execAll(ctx, x.live, "SAVEPOINT attempt"); err != nil {
		return err
	}
	if err := do(); err != nil {
		_ = execAll(ctx, x.live, "ROLLBACK TO attempt", "RELEASE attempt") // If this fails, so does the next statement.
		return err
	}
	return execAll(ctx, x.live, "RELEASE attempt")
}

// apply changes the live tables, and connects the created tables to them.
func (x *tableRestore) apply(ctx context.Context) error {
	existing := slices.DeleteFunc(slices.Clone(x.tables), func(t *table) bool { return t.dropped })
	blocksWrites := !x.MissingRows || len(existing) < len(x.tables) || len(x.triggers) > 0
	x.result.Checked = !x.DryRun || !blocksWrites
	if err := x.compareTables(ctx, existing); err != nil {
		return err
	}
	if !x.result.Checked {
		for _, d := range x.definitions.dependents {
			x.result.Dependents = append(x.result.Dependents, d.Description)
		}
		return nil
	}
	if x.result.KeptSchema != "" {
		if err := execAll(ctx, x.live, "CREATE SCHEMA "+x.keptSchema); err != nil {
			return err
		}
	}
	err := withOverrides(ctx, x.live, x.triggers, func() error { return x.writeRows(ctx, existing) })
	if err != nil {
		return err
	}
	x.progress("checking constraints")
	if err := execAll(ctx, x.live, x.definitions.finish, "ANALYZE "+insertedRows); err != nil {
		return explainFinishError(err)
	}
	for _, t := range existing {
		for _, k := range x.foreignKeys[t] {
			if err := k.check(ctx, x.live, t); err != nil {
				return err
			}
		}
	}
	return x.createDependents(ctx)
}

// explainFinishError adds advice to an error of definitions.finish. A check violation there comes from attaching a partition.
func explainFinishError(err error) error {
	advice := "If they refer to other lost tables or rows, add those tables with --table"
	if hasCode(err, codeCheckViolation) {
		advice = "The default partition has received rows that belong to a dropped partition. " +
			"Move those rows out of the default partition into a new table, repeat the restore, and then insert the rows again"
	}
	return fmt.Errorf("complete the dropped tables: %w\n%s", err, advice)
}

// compareTables finds the differences. If rows can be removed, it first locks the tables against writes.
func (x *tableRestore) compareTables(ctx context.Context, tables []*table) error {
	for _, t := range tables {
		if !x.MissingRows && !x.DryRun {
			if err := execAll(ctx, x.live, "LOCK TABLE "+t.live+" IN EXCLUSIVE MODE"); err != nil {
				return err
			}
		}
	}
	var keptNames []string
	for _, t := range tables {
		x.progress("comparing rows: " + t.Name)
		if err := withExactText(ctx, x.live, func() error { return t.compareRows(ctx, x.live, x.MissingRows) }); err != nil {
			return fmt.Errorf("compare the rows of %s: %w", t.Name, err)
		}
		if t.change.KeptIn = ""; t.change.Removed > 0 {
			name := t.Local
			if slices.Contains(keptNames, name) { // Tables in different schemas can have the same name.
				name = withSuffix(name, "_"+strconv.Itoa(t.number))
			}
			keptNames, t.change.KeptIn, x.result.KeptSchema = append(keptNames, name), x.keptSchema+"."+quoteName(name), x.keptSchema
		}
	}
	return nil
}

func (x *tableRestore) writeRows(ctx context.Context, tables []*table) error {
	for _, t := range tables {
		x.progress("writing rows: " + t.Name)
		if err := t.applyDifferences(ctx, x.live); err != nil {
			return fmt.Errorf("write the rows of %s: %w", t.Name, err)
		}
	}
	return nil
}

// createDependents restores the dependents that are still valid. A dependent that fails does not keep the table away.
func (x *tableRestore) createDependents(ctx context.Context) error {
	for _, d := range x.definitions.dependents {
		x.progress("restoring dependent objects: " + d.Description)
		switch err := x.inSavepoint(ctx, func() error { return execAll(ctx, x.live, d.SQL) }); {
		case err == nil:
			x.result.Dependents = append(x.result.Dependents, d.Description)
		case hasCode(err, codeLockTimeout, codeDeadlock) || x.live.IsClosed():
			return err
		default:
			x.result.Warnings = append(x.result.Warnings, fmt.Sprintf("could not restore %s: %v", d.Description, err))
		}
	}
	return nil
}

// summarize completes the result.
func (x *tableRestore) summarize() {
	var cascaded, subscribed []string
	for _, t := range x.tables {
		x.result.Tables = append(x.result.Tables, t.change)
		if len(t.subscriptions) > 0 && t.change.Removed > 0 {
			subscribed = append(subscribed, fmt.Sprintf("%s (subscription %s)", t.Name, words.ShortList(t.subscriptions)))
		}
		for _, k := range x.foreignKeys[t] {
			selected := slices.ContainsFunc(x.tables, func(other *table) bool { return other.Name == k.Child })
			if k.Incoming && k.Cascades && t.change.Inserted > 0 && !selected && !slices.Contains(cascaded, k.Child) {
				cascaded = append(cascaded, k.Child)
			}
		}
	}
	if len(cascaded) > 0 {
		x.result.Warnings = append(x.result.Warnings,
			"deletions cascade to tables that are not part of this restore, so those tables may need a restore too: "+words.ShortList(cascaded))
	}
	if len(subscribed) > 0 {
		x.result.Warnings = append(x.result.Warnings,
			"a publisher does not send the removed rows again, so compare these tables with their publishers: "+words.ShortList(subscribed))
	}
	if omitted := x.definitions.omitted; len(omitted) > 0 {
		x.result.Warnings = append(x.result.Warnings,
			"these objects depended on the dropped tables and are not restored, so copy their definitions from a restore with --as: "+strings.Join(omitted, ", "))
	}
	if x.published && x.result.KeptSchema != "" {
		x.result.Warnings = append(x.result.Warnings,
			"a publication FOR ALL TABLES also covers the tables in schema "+x.keptSchema+", so its subscribers stop until they have these tables too")
	}
}
