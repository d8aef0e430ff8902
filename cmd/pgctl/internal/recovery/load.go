package recovery

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/words"
)

// A working database does not always survive pg_dump and pg_restore: functions rely on a search path, check constraints depend
// on the time or on other tables, and a materialized view may no longer refresh. The load therefore proceeds in stages.

// Entries of an archive's table of contents, as pg_restore --list prints them.
var (
	eventTriggerEntry = regexp.MustCompile(`^\d+; \d+ \d+ ((COMMENT|SECURITY LABEL) - )?EVENT TRIGGER `)
	functionEntry     = regexp.MustCompile(`^\d+; \d+ \d+ (FUNCTION|EXTENSION) `)
	tableEntry        = regexp.MustCompile(`^\d+; [1-9]\d* \d+ TABLE `)
	refreshEntry      = regexp.MustCompile(`^\d+; \d+ \d+ MATERIALIZED VIEW DATA `)
)

// checksSQL returns overrides that suspend the check constraints of all tables. The rows were valid when they were written,
// and a physical restore would not check them again either.
const checksSQL = `
SELECT format('UPDATE pg_class SET relchecks = 0 WHERE oid = %s', oid), format('UPDATE pg_class SET relchecks = %s WHERE oid = %s', relchecks, oid)
FROM pg_class WHERE relchecks > 0 AND relkind = 'r' AND oid >= 16384`

// loadDatabase fills the empty staging database, and returns warnings. Event triggers are created last, so that they cannot fire.
func (r *Restorer) loadDatabase(ctx context.Context, from *source, p properties) (warnings []string, err error) {
	path, err := from.readSearchPath(ctx)
	if err != nil {
		return nil, err
	}
	searchPaths, err := queryStructs[override](ctx, from.conn, searchPathsSQL, path)
	if err != nil {
		return nil, err
	}
	staged, err := r.connectToPrimary(ctx, stagingDatabase)
	if err != nil {
		return nil, err
	}
	defer staged.Close(ctx)
	if err := from.adoptSettings(ctx, staged); err != nil {
		return nil, err
	}
	r.progress("creating the schema")
	archive, err := collectOutput(r.dumpCommand(ctx, from, "--section=post-data"))
	if err != nil {
		return nil, err
	}
	entries, err := r.listEntries(ctx, archive, "post-data")
	if err != nil {
		return nil, err
	}
	eventTriggers, entries := splitEntries(entries, eventTriggerEntry)
	refreshes, entries := splitEntries(entries, refreshEntry)
	if err := r.createSchema(ctx, from, staged, searchPaths); err != nil {
		return nil, err
	}
	checks, err := queryStructs[override](ctx, staged, checksSQL)
	if err != nil {
		return nil, err
	}
	err = withOverrides(ctx, staged, searchPaths, func() error {
		observer := r.observeLoad(p.Tables)
		if err := withOverrides(ctx, staged, checks, func() error { return r.transfer(ctx, from, observer, "--section=data") }); err != nil {
			return err
		}
		if err := restoreEntries(r.restoreCommand(ctx, stagingDatabase), archive, entries, observer.onMessage); err != nil {
			return err
		}
		for _, entry := range refreshes {
			cmd := r.restoreCommand(ctx, stagingDatabase, "--enable-row-security") // A view shows the rows that its owner may see.
			if err := restoreEntries(cmd, archive, []string{entry}, observer.onMessage); err != nil {
				warnings = append(warnings, "a materialized view stays empty until you refresh it: "+err.Error())
			}
		}
		r.progress("collecting statistics")
		return execAll(ctx, staged, "ANALYZE", "DROP PUBLICATION IF EXISTS "+upgradePrefix+"back")
	})
	if err != nil {
		return nil, err
	}
	if err := copyProperties(ctx, from, staged); err != nil {
		return nil, err
	}
	return warnings, restoreEntries(r.restoreCommand(ctx, stagingDatabase), archive, eventTriggers, func(string) {})
}

// createSchema creates the objects that precede the rows. CREATE TABLE expands the functions of generated columns and partition
// keys, so each function gets its search path before the next table is created.
func (r *Restorer) createSchema(ctx context.Context, from *source, staged *pgx.Conn, searchPaths []override) error {
	archive, err := collectOutput(r.dumpCommand(ctx, from, "--section=pre-data"))
	if err != nil {
		return err
	}
	entries, err := r.listEntries(ctx, archive, "pre-data")
	if err != nil {
		return err
	}
	for pending := searchPaths; len(entries) > 0; {
		end := len(entries)
		if function := slices.IndexFunc(entries, functionEntry.MatchString); function >= 0 && len(pending) > 0 {
			if table := slices.IndexFunc(entries[function:], tableEntry.MatchString); table >= 0 {
				end = function + table
			}
		}
		if err := restoreEntries(r.restoreCommand(ctx, stagingDatabase), archive, entries[:end], func(string) {}); err != nil {
			return err
		}
		// The statement fails for a function that does not exist yet.
		pending = slices.DeleteFunc(slices.Clone(pending), func(o override) bool { return execAll(ctx, staged, o.Apply) == nil })
		entries = entries[end:]
	}
	return nil
}

// observeLoad returns an observer that reports the progress of loading the given number of tables.
func (r *Restorer) observeLoad(tables int) transferObserver {
	var mu sync.Mutex
	var bytes int64
	var started int
	var current string // the table that is being loaded
	report := func() {
		if current != "" {
			r.progress(fmt.Sprintf("copying rows: table %d of %d, %s, %s in total so far", started, max(started, tables), current, words.Size(bytes)))
		}
	}
	return transferObserver{
		onData: func(data []byte) {
			mu.Lock()
			defer mu.Unlock()
			bytes += int64(len(data))
			report()
		},
		onMessage: func(message string) {
			mu.Lock()
			defer mu.Unlock()
			if name, ok := strings.CutPrefix(message, "processing data for table "); ok {
				current, started = name, started+1
				report()
			} else if object, ok := strings.CutPrefix(message, "creating "); ok {
				current = ""
				r.progress("creating indexes and constraints: " + object)
			}
		},
	}
}
