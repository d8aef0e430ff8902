package checks

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tuning/internal/spare"
)

const (
	mib = int64(1) << 20
	gib = mib << 10

	worthIndex = 10 * mib // smaller ones cost nobody anything
)

func ofIndexes() []Check {
	return []Check{
		{Code: "invalid-index", Finds: "invalid indexes, left by a failed build", database: invalidIndexes},
		{Code: "missing-index", Finds: "large tables with frequent sequential scans", after: day, cluster: missingIndexes},
		{Code: "unused-index", Finds: "indexes that no node has used for a week", after: week, cluster: unusedIndexes},
		{Code: "duplicate-index", Finds: "duplicate and redundant indexes", database: duplicateIndexes},
		{Code: "foreign-key-index", Finds: "foreign keys without an index", after: day, database: unindexedForeignKeys},
		{Code: "null-index", Finds: "indexes that hold mostly nulls", database: nullIndexes},
		{Code: "bloated-index", Finds: "index bloat", database: bloatedIndexes},
	}
}

func invalidIndexes(f *found, _ Facts, d Database) {
	for _, i := range d.Indexes {
		if i.Valid || i.Building {
			continue
		}
		problem := fmt.Sprintf("building the index %s on %s failed: no statement uses it, and writes may still update it", i.Name, i.Table)
		if i.Needed {
			f.add(Warning, problem, "rebuild it", "REINDEX INDEX CONCURRENTLY "+i.Name)
			continue
		}
		f.add(Warning, problem, "drop it, and make it again if it is needed; a unique one fails while there are equal rows", "DROP INDEX CONCURRENTLY "+i.Name)
	}
}

// used adds up over all nodes how often something was read in a database. It reports false if
// a node does not know that for as long as the check needs.
func (f *found) used(c Cluster, d Database, of func(Database) map[uint32]int64) (map[uint32]int64, bool) {
	all := map[uint32]int64{}
	for _, n := range c.Nodes {
		f.node, f.place = n.Node, ""
		if !f.ready(n) {
			return nil, false
		}
		f.place = d.Name
		i := slices.IndexFunc(n.Databases, func(other Database) bool { return other.Name == d.Name })
		u := slices.IndexFunc(n.Unread, func(u Unread) bool { return u.Database == d.Name })
		switch {
		case u >= 0:
			f.cannot(n.Unread[u].Error)
			return nil, false
		case i < 0:
			f.cannot("this standby does not have the database yet")
			return nil, false
		case !f.oldEnough(n.Server.At, n.Databases[i].since(n)):
			return nil, false
		}
		for id, times := range of(n.Databases[i]) {
			all[id] += times
		}
	}
	f.node = ""
	return all, true
}

// everywhere asks about each database of the primary, with what all nodes have counted.
func (f *found) everywhere(c Cluster, of func(Database) map[uint32]int64, judge func(Facts, Database, map[uint32]int64)) {
	p, ok := c.primary()
	if !ok {
		f.cannot("no primary answers")
		return
	}
	for _, d := range p.Databases {
		if used, ok := f.used(c, d, of); ok {
			judge(p, d, used)
		}
	}
}

func indexScans(d Database) map[uint32]int64 {
	scans := map[uint32]int64{}
	for _, i := range d.Indexes {
		scans[i.ID] = i.Scans
	}
	return scans
}

func unusedIndexes(f *found, c Cluster) {
	f.everywhere(c, indexScans, func(p Facts, d Database, scans map[uint32]int64) {
		for _, i := range d.Indexes {
			if i.Size < worthIndex || i.Unique || i.Needed || i.Serves || !i.Valid || scans[i.ID] > 0 {
				continue
			}
			f.add(Notice, fmt.Sprintf("no node has used the index %s on %s since %s; it has %s, and each write has to update it", i.Name, i.Table, d.since(p).UTC().Format(time.DateOnly), words.Size(i.Size)),
				"unless it is new, was rebuilt, or is for what happens once a year, drop it", "DROP INDEX CONCURRENTLY "+i.Name)
		}
	})
}

// Reads of whole tables that are worth an index.
const (
	manyRows  = 10_000
	manyScans = 100
	mostScans = 0.05 // of all reads
)

func missingIndexes(f *found, c Cluster) {
	wholes := func(d Database) map[uint32]int64 { return tableCounts(d, func(t Table) int64 { return t.Scans }) }
	f.everywhere(c, wholes, func(_ Facts, d Database, scans map[uint32]int64) {
		rows, _ := f.used(c, d, func(d Database) map[uint32]int64 { return tableCounts(d, func(t Table) int64 { return t.ScanRows }) })
		lookups, _ := f.used(c, d, func(d Database) map[uint32]int64 { return tableCounts(d, func(t Table) int64 { return t.Lookups }) })
		for _, t := range d.Tables {
			n := scans[t.ID]
			if t.Rows < manyRows || n < manyScans || rows[t.ID]/n < manyRows || share(float64(n), float64(n+lookups[t.ID])) <= mostScans {
				continue
			}
			f.add(Notice, fmt.Sprintf("%s was scanned sequentially %s, %s rows each time; %s used an index", t.Name, words.Counted(n, "time"), words.Count(rows[t.ID]/n), words.Counted(lookups[t.ID], "other read")),
				"find the statements that read it, and index what they look for: EXPLAIN shows Seq Scan where no index serves")
		}
	})
}

func tableCounts(d Database, of func(Table) int64) map[uint32]int64 {
	all := map[uint32]int64{}
	for _, t := range d.Tables {
		all[t.ID] = of(t)
	}
	return all
}

func duplicateIndexes(f *found, _ Facts, d Database) {
	var all []spare.Index
	valid := slices.DeleteFunc(slices.Clone(d.Indexes), func(i Index) bool { return !i.Valid })
	for _, i := range valid {
		all = append(all, spare.Index{
			Table: i.Table, Name: i.Name, Method: i.Method, Predicate: i.Predicate, Keys: i.Keys, Included: i.Included, Unique: i.Unique, Needed: i.Needed,
		})
	}
	for n, i := range valid {
		if other := all[n].Instead(all); other >= 0 && i.Size >= mib {
			f.add(Notice, fmt.Sprintf("the index %s on %s (%s) has nothing that %s does not have, which begins with the same columns", i.Name, i.Table, words.Size(i.Size), all[other].Name),
				"drop it", "DROP INDEX CONCURRENTLY "+i.Name)
		}
	}
}

func unindexedForeignKeys(f *found, _ Facts, d Database) {
	for _, k := range d.Keys {
		if k.Size < worthIndex || k.Deletes == 0 {
			continue
		}
		f.add(Notice, fmt.Sprintf("each delete in %s reads the whole of %s (%s), because no index begins with the columns of its foreign key %s; there were %s",
			k.Parent, k.Table, words.Size(k.Size), k.Name, words.Count(k.Deletes)),
			"make an index", fmt.Sprintf("CREATE INDEX CONCURRENTLY ON %s (%s)", k.Table, k.Columns))
	}
}

func nullIndexes(f *found, _ Facts, d Database) {
	for _, i := range d.Indexes {
		if i.Size < worthIndex || i.Unique || i.Needed || !i.Valid || i.Method != "btree" || i.Predicate != "" || i.Nulls <= 0.5 {
			continue
		}
		f.add(Notice, fmt.Sprintf("%s of what the index %s (%s) holds are nulls", words.Percent(i.Nulls), i.Name, words.Size(i.Size)),
			"unless statements look for nulls, make one without them, and drop this one",
			fmt.Sprintf("CREATE INDEX CONCURRENTLY ON %s (%s) WHERE %s IS NOT NULL", i.Table, i.Column, i.Column), "DROP INDEX CONCURRENTLY "+i.Name)
	}
}

// What is worth to be built anew.
const (
	wasteIndex = 100 * mib
	wasteTable = 200 * mib
	wasteShare = 0.3
)

func bloatedIndexes(f *found, _ Facts, d Database) {
	for _, i := range d.Indexes {
		full := i.full()
		if waste := i.Size - full; full > 0 && i.Valid && waste >= wasteIndex && share(float64(waste), float64(i.Size)) >= wasteShare {
			f.add(Notice, fmt.Sprintf("the index %s has %s, of which about %s are bloat", i.Name, words.Size(i.Size), words.Size(waste)),
				"rebuild it, which needs disk space for a second copy", "REINDEX INDEX CONCURRENTLY "+i.Name)
		}
	}
}

// full is about how large an index would be if it were new; 0: unknown.
func (i Index) full() int64 {
	if i.Method != "btree" || i.Width <= 0 || i.Rows <= 0 {
		return 0
	}
	const header, pointer = 8, 4
	return int64(i.Rows * (aligned(i.Width+header) + pointer) * 100 / float64(i.Fill))
}

// aligned rounds the width of a row up to what PostgreSQL stores.
func aligned(width float64) float64 {
	const unit = 8
	return float64((int64(width) + unit - 1) / unit * unit)
}
