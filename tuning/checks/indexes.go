package checks

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tuning/internal/redundant"
)

const (
	mib = int64(1) << 20
	gib = mib << 10

	minRelevantSize = 10 * mib // smaller indexes and tables are not worth a finding
)

func indexChecks() []Check {
	return []Check{
		{Code: "invalid-index", Finds: "invalid indexes, left by a failed build", database: checkInvalidIndexes},
		{Code: "missing-index", Finds: "large tables with frequent sequential scans", minAge: day, cluster: checkMissingIndexes},
		{Code: "unused-index", Finds: "indexes that no node has used for a week", minAge: week, cluster: checkUnusedIndexes},
		{Code: "duplicate-index", Finds: "duplicate and redundant indexes", database: checkDuplicateIndexes},
		{Code: "foreign-key-index", Finds: "foreign keys without an index", minAge: day, database: checkUnindexedForeignKeys},
		{Code: "null-index", Finds: "indexes that hold mostly nulls", database: checkNullIndexes},
		{Code: "bloated-index", Finds: "index bloat", database: checkBloatedIndexes},
	}
}

func checkInvalidIndexes(f *collector, _ Facts, d Database) {
	for _, i := range d.Indexes {
		if i.Valid || i.Building {
			continue
		}
		problem := fmt.Sprintf("the build of the index %s on %s failed: no statement uses the index, but writes may still update it", i.Name, i.Table)
		if i.Needed {
			f.add(Warning, problem, "rebuild the index", "REINDEX INDEX CONCURRENTLY "+i.Name)
			continue
		}
		f.add(Warning, problem, "drop the index, and create it again if it is needed; building a unique index fails while the table has duplicates",
			"DROP INDEX CONCURRENTLY "+i.Name)
	}
}

// sumAcrossNodes sums the counters of database d over all nodes. counters returns one node's counts, by table or index OID. If
// a node has no statistics for d, or they are too recent, sumAcrossNodes records the check as skipped and returns false.
// Otherwise it attributes the following findings to d.
func (f *collector) sumAcrossNodes(c Cluster, d Database, counters func(Database) map[uint32]int64) (map[uint32]int64, bool) {
	totals := map[uint32]int64{}
	for _, n := range c.Nodes {
		f.node, f.database = n.Node, ""
		if !f.requireStatistics(n) {
			return nil, false
		}
		f.database = d.Name
		i := slices.IndexFunc(n.Databases, func(other Database) bool { return other.Name == d.Name })
		u := slices.IndexFunc(n.Unread, func(u Unread) bool { return u.Database == d.Name })
		switch {
		case u >= 0:
			f.skip(n.Unread[u].Error)
			return nil, false
		case i < 0:
			f.skip("this standby does not have the database yet")
			return nil, false
		case !f.requireAge(n.Server.At, n.Databases[i].statsSince(n)):
			return nil, false
		}
		for id, count := range counters(n.Databases[i]) {
			totals[id] += count
		}
	}
	f.node = ""
	return totals, true
}

// forEachDatabaseTotal calls check for each database of the primary, with the counters summed over all nodes.
func (f *collector) forEachDatabaseTotal(c Cluster, counters func(Database) map[uint32]int64, check func(Facts, Database, map[uint32]int64)) {
	p, ok := c.primary()
	if !ok {
		f.skip(noPrimaryReason)
		return
	}
	for _, d := range p.Databases {
		if used, ok := f.sumAcrossNodes(c, d, counters); ok {
			check(p, d, used)
		}
	}
}

// indexScans returns the number of scans of each index in d, by the index's OID.
func indexScans(d Database) map[uint32]int64 {
	scans := map[uint32]int64{}
	for _, i := range d.Indexes {
		scans[i.ID] = i.Scans
	}
	return scans
}

func checkUnusedIndexes(f *collector, c Cluster) {
	f.forEachDatabaseTotal(c, indexScans, func(p Facts, d Database, scans map[uint32]int64) {
		for _, i := range d.Indexes {
			required := i.Unique || i.Needed || i.Serves
			if i.Size < minRelevantSize || required || !i.Valid || scans[i.ID] > 0 {
				continue
			}
			f.add(Notice, fmt.Sprintf("no node has used the index %s on %s since %s; the index takes %s, and every write has to update it",
				i.Name, i.Table, d.statsSince(p).UTC().Format(time.DateOnly), words.Size(i.Size)),
				"drop the index, unless it is new, was rebuilt recently, or serves a rare job such as a yearly report", "DROP INDEX CONCURRENTLY "+i.Name)
		}
	})
}

// Thresholds from which sequential scans justify an index.
const (
	minRows         = 10_000
	minSeqScans     = 100
	maxSeqScanShare = 0.05 // sequential scans as a share of all scans
)

func checkMissingIndexes(f *collector, c Cluster) {
	seqScans := func(d Database) map[uint32]int64 { return tableCounts(d, func(t Table) int64 { return t.Scans }) }
	f.forEachDatabaseTotal(c, seqScans, func(_ Facts, d Database, scans map[uint32]int64) {
		rows, _ := f.sumAcrossNodes(c, d, func(d Database) map[uint32]int64 { return tableCounts(d, func(t Table) int64 { return t.ScanRows }) })
		lookups, _ := f.sumAcrossNodes(c, d, func(d Database) map[uint32]int64 { return tableCounts(d, func(t Table) int64 { return t.Lookups }) })
		for _, t := range d.Tables {
			n := scans[t.ID]
			if t.Rows < minRows || n < minSeqScans || rows[t.ID]/n < minRows || share(float64(n), float64(n+lookups[t.ID])) <= maxSeqScanShare {
				continue
			}
			f.add(Notice, fmt.Sprintf("%s was scanned sequentially %s, reading %s rows on average, compared with %s",
				t.Name, words.CountNoun(n, "time"), words.Count(rows[t.ID]/n), words.CountNoun(lookups[t.ID], "index scan")),
				"find the statements that read the table, and index the columns that they filter on; EXPLAIN shows Seq Scan where no index is used")
		}
	})
}

// tableCounts returns one counter of each table in d, by the table's OID.
func tableCounts(d Database, counter func(Table) int64) map[uint32]int64 {
	counts := map[uint32]int64{}
	for _, t := range d.Tables {
		counts[t.ID] = counter(t)
	}
	return counts
}

func checkDuplicateIndexes(f *collector, _ Facts, d Database) {
	var candidates []redundant.Index
	valid := slices.DeleteFunc(slices.Clone(d.Indexes), func(i Index) bool { return !i.Valid })
	for _, i := range valid {
		candidates = append(candidates, redundant.Index{
			Table: i.Table, Name: i.Name, Method: i.Method, Predicate: i.Predicate, Keys: i.Keys, Included: i.Included, Unique: i.Unique, Needed: i.Needed,
		})
	}
	for n, i := range valid {
		if other := candidates[n].FindCovering(candidates); other >= 0 && i.Size >= mib {
			f.add(Notice, fmt.Sprintf("the index %s on %s (%s) is redundant, because the index %s starts with the same columns",
				i.Name, i.Table, words.Size(i.Size), candidates[other].Name),
				"drop the redundant index", "DROP INDEX CONCURRENTLY "+i.Name)
		}
	}
}

func checkUnindexedForeignKeys(f *collector, _ Facts, d Database) {
	for _, k := range d.Keys {
		if k.Size < minRelevantSize || k.Deletes == 0 {
			continue
		}
		f.add(Notice, fmt.Sprintf("each delete from %s scans all of %s (%s), because no index starts with the columns of the foreign key %s; rows deleted so far: %s",
			k.Parent, k.Table, words.Size(k.Size), k.Name, words.Count(k.Deletes)),
			"create an index on the foreign key's columns", fmt.Sprintf("CREATE INDEX CONCURRENTLY ON %s (%s)", k.Table, k.Columns))
	}
}

func checkNullIndexes(f *collector, _ Facts, d Database) {
	for _, i := range d.Indexes {
		required := i.Unique || i.Needed
		plainBtree := i.Valid && i.Method == "btree" && i.Predicate == ""
		if i.Size < minRelevantSize || required || !plainBtree || i.Nulls <= 0.5 {
			continue
		}
		f.add(Notice, fmt.Sprintf("%s of the entries in the index %s (%s) are NULL", words.Percent(i.Nulls), i.Name, words.Size(i.Size)),
			"unless statements search for NULL, replace the index with a partial index that excludes NULL",
			fmt.Sprintf("CREATE INDEX CONCURRENTLY ON %s (%s) WHERE %s IS NOT NULL", i.Table, i.Column, i.Column), "DROP INDEX CONCURRENTLY "+i.Name)
	}
}

// Thresholds from which bloat justifies a rebuild.
const (
	minIndexBloat = 100 * mib
	minTableBloat = 200 * mib
	minBloatShare = 0.3
)

func checkBloatedIndexes(f *collector, _ Facts, d Database) {
	for _, i := range d.Indexes {
		compact := i.estimateCompactSize()
		if waste := i.Size - compact; compact > 0 && i.Valid && waste >= minIndexBloat && share(float64(waste), float64(i.Size)) >= minBloatShare {
			f.add(Notice, fmt.Sprintf("the index %s takes %s, of which about %s is bloat", i.Name, words.Size(i.Size), words.Size(waste)),
				"rebuild the index, which needs disk space for a second copy", "REINDEX INDEX CONCURRENTLY "+i.Name)
		}
	}
}

// estimateCompactSize estimates the size of the index after a rebuild. It returns 0 if the size is unknown.
func (i Index) estimateCompactSize() int64 {
	if i.Method != "btree" || i.Width <= 0 || i.Rows <= 0 {
		return 0
	}
	const header, pointer = 8, 4 // the sizes of an index tuple's header and line pointer, in bytes
	return int64(i.Rows * (alignWidth(i.Width+header) + pointer) * 100 / float64(i.Fill))
}

// alignWidth rounds a row width up to PostgreSQL's alignment.
func alignWidth(width float64) float64 {
	const unit = 8
	return float64((int64(width) + unit - 1) / unit * unit)
}
