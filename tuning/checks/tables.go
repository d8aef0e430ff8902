package checks

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/words"
)

func tableChecks() []Check {
	return []Check{
		{Code: "vacuum-behind", Finds: "tables with many dead tuples", database: checkDeadTuples},
		{Code: "vacuum-off", Finds: "tables with autovacuum turned off", database: checkAutovacuumOff},
		{Code: "stale-statistics", Finds: "tables with outdated planner statistics", database: checkStaleStatistics},
		{Code: "bloated-table", Finds: "table bloat", database: checkBloatedTables},
		{Code: "full-pages", Finds: "tables with few HOT updates (fillfactor)", minAge: day, database: checkHOTUpdates},
		{Code: "no-primary-key", Finds: "tables without a primary key", database: checkPrimaryKeys},
	}
}

// minDeadTuples is the number of dead tuples from which a table is reported.
const minDeadTuples = 10_000

func checkDeadTuples(f *collector, _ Facts, d Database) {
	for _, t := range d.Tables {
		// Autovacuum visits each database once a minute and processes tables in turn, so allow it some time.
		vacuumOverdue := t.Vacuumed == nil || *t.Vacuumed > (30*60)
		if t.Dead < minDeadTuples || float64(t.Dead) < 2*t.Threshold || !vacuumOverdue || t.Manual {
			continue
		}
		f.add(Warning, fmt.Sprintf("%s has %s dead tuples and %s live tuples; autovacuum should have started at %s dead tuples",
			t.Name, words.Count(t.Dead), words.Count(t.Live), words.Count(int64(t.Threshold))),
			"vacuum the table; if the dead tuples remain, run pgctl tune checks vacuum-blocked to see what prevents their removal", "VACUUM (ANALYZE) "+t.Name)
	}
}

func checkAutovacuumOff(f *collector, _ Facts, d Database) {
	for _, t := range d.Tables {
		if t.Manual && t.Size >= minRelevantSize {
			f.add(Warning, fmt.Sprintf("autovacuum is off for %s, which takes %s and has %s dead tuples", t.Name, words.Size(t.Size), words.Count(t.Dead)),
				"enable autovacuum for the table again", fmt.Sprintf("ALTER TABLE %s RESET (autovacuum_enabled)", t.Name))
		}
	}
}

func checkStaleStatistics(f *collector, _ Facts, d Database) {
	for _, t := range d.Tables {
		if t.Live < minRows || share(float64(t.Modified), float64(t.Live)) <= 0.1 || t.Analyzed != nil && *t.Analyzed < week.Seconds() {
			continue
		}
		when := "never"
		if t.Analyzed != nil {
			when = formatSeconds(*t.Analyzed) + " ago"
		}
		f.add(Notice, fmt.Sprintf("%s rows of %s have changed since the table was last analyzed (%s); the table has %s rows",
			words.Count(t.Modified), t.Name, when, words.Count(t.Live)),
			"update the table's planner statistics", "ANALYZE "+t.Name)
	}
}

func checkBloatedTables(f *collector, _ Facts, d Database) {
	for _, t := range d.Tables {
		compact := t.estimateCompactSize()
		if waste := t.Size - compact; compact > 0 && waste >= minTableBloat && share(float64(waste), float64(t.Size)) >= minBloatShare {
			f.add(Notice, fmt.Sprintf("%s takes %s, of which about %s is bloat", t.Name, words.Size(t.Size), words.Size(waste)),
				"new rows will reuse the space; if you expect no new rows, rewrite the table at a quiet time, because the rewrite takes an exclusive lock",
				"VACUUM (FULL, ANALYZE) "+t.Name)
		}
	}
}

// estimateCompactSize estimates the size of the table after a rewrite. It returns 0 if the size is unknown.
func (t Table) estimateCompactSize() int64 {
	if t.Width <= 0 || t.Rows <= 0 {
		return 0
	}
	const header, pointer = 24, 4 // the sizes of a heap tuple's header and line pointer, in bytes
	return int64(t.Rows * (alignWidth(t.Width+header) + pointer) * 100 / float64(t.Fill))
}

func checkHOTUpdates(f *collector, _ Facts, d Database) {
	for _, t := range d.Tables {
		hot := share(float64(t.HotUpdates), float64(t.Updates))
		if t.Updates < minRows || hot >= 0.8 || t.Fill < 100 || t.Size < mib {
			continue
		}
		f.add(Notice, fmt.Sprintf("%s of the %s updates of %s were not HOT updates, and wrote to all of the table's indexes",
			words.Percent(1-hot), words.Count(t.Updates), t.Name),
			"unless the updates change indexed columns, lower the table's fillfactor, which applies to new pages",
			fmt.Sprintf("ALTER TABLE %s SET (fillfactor = 85)", t.Name))
	}
}

func checkPrimaryKeys(f *collector, _ Facts, d Database) {
	for _, t := range d.Tables {
		if t.Identified || t.Size < mib {
			continue
		}
		f.add(Notice, fmt.Sprintf("%s (%s) has no primary key: duplicate rows cannot be distinguished, and logical replication rejects updates of the table",
			t.Name, words.Size(t.Size)),
			"make existing unique columns the primary key, or add a key column, which rewrites the table under an exclusive lock",
			fmt.Sprintf("ALTER TABLE %s ADD COLUMN row_id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY", t.Name))
	}
}
