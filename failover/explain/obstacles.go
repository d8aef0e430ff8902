package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// UpgradePlan is the dry run of a major upgrade: its steps, its expected pause and its obstacles.
type UpgradePlan struct {
	From      int                `json:"from"`
	To        int                `json:"to"`
	Possible  bool               `json:"possible"`
	Pause     time.Duration      `json:"pause_ns"` // The expected pause of writes, or 0 if pg_upgrade was not tested on a copy of the schema.
	Steps     []string           `json:"steps"`
	Obstacles []Obstacle         `json:"obstacles"` // The blockers, followed by the warnings.
	Surveys   []pgcluster.Survey `json:"surveys"`

	// Restrictions are the effects of rollback replication on applications, until the upgrade is finished.
	Restrictions []string `json:"restrictions"`
}

// Obstacle groups the preflight problems of one kind, with their remedy.
type Obstacle struct {
	Kind   pgcluster.SnagKind `json:"kind"`
	Blocks bool               `json:"blocks"`
	What   string             `json:"what"`
	Items  []string           `json:"items"`
	Do     string             `json:"do"`
}

// obstacleTemplates returns the text for each kind of preflight problem. {from} and {to} are placeholders for the
// versions.
func obstacleTemplates() []Obstacle {
	blocks := func(kind pgcluster.SnagKind, what, do string) Obstacle {
		return Obstacle{Kind: kind, Blocks: true, What: what, Do: do}
	}
	warns := func(kind pgcluster.SnagKind, what, do string) Obstacle {
		return Obstacle{Kind: kind, What: what, Do: do}
	}
	return []Obstacle{
		blocks(pgcluster.SnagUnanswered, "Not every node could be looked at", "bring it back, or upgrade its xpd; pgctl doctor says what is wrong"),
		blocks(pgcluster.SnagRefused, "The cluster would refuse it now", "see to that first"),
		blocks(pgcluster.SnagPrograms, "PostgreSQL {to} is not ready on every node", "install it beside {from}, host by host (docs/operations/major-upgrade.md)"),
		blocks(pgcluster.SnagExtension, "Extensions are not installed for {to}", "apt-get install postgresql-{to}-NAME on these nodes, or DROP EXTENSION"),
		blocks(pgcluster.SnagLibrary, "Libraries are not installed for {to}", "install them on these nodes, or drop the functions and settings that name them"),
		blocks(pgcluster.SnagSystemSetting, "{to} would not start with what ALTER SYSTEM has set", "on these nodes: ALTER SYSTEM RESET name"),
		blocks(pgcluster.SnagRoleSetting, "{to} does not take settings of roles or databases", "on the primary: ALTER ROLE or ALTER DATABASE … RESET name"),
		blocks(pgcluster.SnagRoom, "There is too little disk space", "make room or enlarge the disk; the primary keeps {from} beside a copy of {to}, so a switchover to a larger disk helps too"),
		blocks(pgcluster.SnagTablespace, "xpd upgrades no cluster with tablespaces", "ALTER TABLE ALL IN TABLESPACE name SET TABLESPACE pg_default, likewise INDEX, then DROP TABLESPACE"),
		blocks(pgcluster.SnagSlot, "Logical slots would be lost", "let their readers catch up, drop the slots by pg_drop_replication_slot, and make them again afterwards"),
		blocks(pgcluster.SnagSubscription, "Subscriptions would lose their place", "DROP SUBSCRIPTION, and subscribe again afterwards"),
		blocks(pgcluster.SnagPrepared, "Transactions are prepared", "COMMIT PREPARED or ROLLBACK PREPARED"),
		blocks(pgcluster.SnagClosedDatabase, "pg_upgrade must get into every database but template0, and not into that", "ALTER DATABASE name ALLOW_CONNECTIONS, or DROP DATABASE"),
		blocks(pgcluster.SnagBackupTool, "pgBackRest is too old to back {to} up", "install a newer one on all nodes"),
		blocks(pgcluster.SnagRehearsal, "pg_upgrade fails on a copy of the schema", "change or drop what it names, on the primary"),
		warns(pgcluster.SnagIndex, "The order of text has changed with the system's libraries, or will if {to} brings another ICU, so that these indexes may miss rows",
			"once all hosts have the same system, and before the upgrade, which forgets the old order's version: REINDEX INDEX CONCURRENTLY each, "+
				"then ALTER DATABASE name REFRESH COLLATION VERSION or ALTER COLLATION name REFRESH VERSION. Those of ICU right after the upgrade"),
		warns(pgcluster.SnagSearchPath, "These materialized views and indexes use functions that depend on search_path, so REFRESH, REINDEX and ANALYZE can fail on {to}",
			"before the upgrade, run ALTER FUNCTION name SET search_path = public (or the schemas that the function needs)"),
		warns(pgcluster.SnagArchive, "Timelines begin at 1 again, so that files of WAL get names which your own archive has already",
			"have it archive to a new place from the upgrade on, and take a new base backup; likewise after --undo"),
		warns(pgcluster.SnagUnlogged, "Unlogged tables will be empty, as after a switchover", "to keep their rows: ALTER TABLE name SET LOGGED"),
		warns(pgcluster.SnagSetting, "{to} will run without these settings", "pgctl settings set name=, or take it out of xpd.yaml"),
		warns(pgcluster.SnagCopy, "The copy of the schema is not complete, so the rehearsal may have missed something", "if pg_upgrade fails, the upgrade is given up and {from} opens again"),
		warns(pgcluster.SnagKeyless, "Tables without a usable key are copied in full while --undo pauses writes",
			"for a shorter pause, give large tables a primary key without generated columns and the default replica identity before the upgrade. "+
				"xpd's own kept_total can have none: allow a second of --max-pause for each 8 MB"),
		warns(pgcluster.SnagLargeObjects, "Large objects come along, but --undo is refused once one has changed", "keep them as they are until --finish, or do without the way back"),
		warns(pgcluster.SnagRoomToUndo, "--undo would lack room for a copy of {from} on a standby", "make room, or do without the way back"),
		warns(pgcluster.SnagOldExtension, "Extensions stay at their version", "after --finish: ALTER EXTENSION name UPDATE"),
	}
}

// rollbackRestrictions lists the effects of rollback replication that PostgreSQL gives no way to remove.
func rollbackRestrictions() []string {
	return []string{
		"Any role that owns a table can escalate to superuser through rollback replication.",
		"Dumps include the publication xpd_upgrade_back. Pass --no-publications to pg_dump or pg_restore.",
		"ALTER TABLE … SET UNLOGGED fails for replicated tables.",
		"wal_level is logical, and long queries on standbys delay vacuum on the primary.",
		"--undo is refused after some changes, such as a new database, type, extension or materialized view (docs/operations/major-upgrade.md).",
	}
}

// PlanUpgrade builds the upgrade plan from the preflight checks of the data nodes.
func PlanUpgrade(to int, surveys []pgcluster.Survey) UpgradePlan {
	p := UpgradePlan{To: to, Possible: true, Surveys: surveys, Steps: []string{}, Obstacles: []Obstacle{}, Restrictions: rollbackRestrictions()}
	var primary pgcluster.Survey
	for _, s := range surveys {
		if p.From = max(p.From, s.From); s.Primary {
			primary = s
		}
		if s.Rehearsal > 0 {
			p.Pause = expectedPause(s)
		}
	}
	versions := strings.NewReplacer("{from}", fmt.Sprint(p.From), "{to}", fmt.Sprint(to))
	for _, o := range obstacleTemplates() {
		if o.Items = problemItems(o.Kind, surveys); len(o.Items) > 0 {
			o.What, o.Do = versions.Replace(o.What), versions.Replace(o.Do)
			p.Obstacles, p.Possible = append(p.Obstacles, o), p.Possible && !o.Blocks
		}
	}
	if primary.Primary {
		p.Steps = []string{
			fmt.Sprintf("While clients are served, a standby prepares PostgreSQL %d beside its data.", to),
			fmt.Sprintf("Writes wait: %s stops, that standby runs pg_upgrade --link, and the others take its new catalogs (%s). Its %s, with %s in %s, are not copied.",
				primary.Node, words.Size(primary.CatalogBytes), words.Size(primary.DataBytes), words.Counted(primary.Tables, "table"), words.Counted(primary.Databases, "database")),
			fmt.Sprintf("%d opens, with rough statistics for the planner; full ones follow.", to),
			fmt.Sprintf("%s copies the new primary, and keeps %d up to date beside it for pgctl upgrade --undo, until pgctl upgrade --finish.", primary.Node, p.From),
		}
	}
	return p
}

// expectedPause adds estimates for the unmeasured steps to the duration of the pg_upgrade dry run. Run make
// bench-upgrade to check their accuracy.
func expectedPause(s pgcluster.Survey) time.Duration {
	const (
		stopAndStart    = 2500 * time.Millisecond
		perDatabase     = 100 * time.Millisecond
		perTable        = 2 * time.Millisecond
		perPage         = 70 * time.Microsecond
		perLargeObject  = 100 * time.Microsecond
		catalogsASecond = 50 << 20
	)
	return (s.Rehearsal + stopAndStart + time.Duration(s.Databases)*perDatabase + time.Duration(s.Tables)*perTable +
		time.Duration(s.SampledPages)*perPage + time.Duration(s.LargeObjects)*perLargeObject +
		time.Duration(s.CatalogBytes/(catalogsASecond/1000))*time.Millisecond).Round(100 * time.Millisecond)
}

// problemItems describes the preflight problems of one kind, largest first and without duplicates. A node-specific
// problem names its nodes unless it affects all nodes.
func problemItems(kind pgcluster.SnagKind, surveys []pgcluster.Survey) []string {
	var all []pgcluster.Snag
	nodes, sizes := map[pgcluster.Snag][]string{}, map[pgcluster.Snag]int64{}
	for _, s := range surveys {
		for _, n := range append(diskSpaceProblems(s), s.Snags...) {
			size := n.Bytes
			if n.Bytes = 0; n.Kind != kind || slices.Contains(nodes[n], string(s.Node)) || isNegligible(n, size) {
				continue
			}
			if nodes[n] == nil {
				all = append(all, n)
			}
			nodes[n], sizes[n] = append(nodes[n], string(s.Node)), max(sizes[n], size)
		}
	}
	slices.SortStableFunc(all, func(a, b pgcluster.Snag) int { return cmp.Compare(sizes[b], sizes[a]) })
	items := make([]string, len(all))
	for i, n := range all {
		items[i] = describeProblem(n, sizes[n])
		if isNodeSpecific(kind) && len(nodes[n]) < len(surveys) {
			items[i] = strings.Join(nodes[n], ", ") + ": " + items[i]
		}
	}
	return items
}

// isNegligible reports whether n concerns one of xpd's own small tables without a key, which an operator cannot fix.
func isNegligible(n pgcluster.Snag, bytes int64) bool {
	return n.Kind == pgcluster.SnagKeyless && n.Database == "xpd" && (n.Name == "public.touched" || n.Name == "public.kept_total") && bytes < 8<<20
}

// isNodeSpecific reports whether problems of this kind belong to a node and not to the replicated data.
func isNodeSpecific(kind pgcluster.SnagKind) bool {
	return slices.Contains([]pgcluster.SnagKind{
		pgcluster.SnagUnanswered, pgcluster.SnagPrograms, pgcluster.SnagExtension, pgcluster.SnagLibrary, pgcluster.SnagSetting,
		pgcluster.SnagSystemSetting, pgcluster.SnagRoom, pgcluster.SnagRoomToUndo, pgcluster.SnagBackupTool, pgcluster.SnagIndex,
	}, kind)
}

func describeProblem(n pgcluster.Snag, bytes int64) string {
	var more []string
	switch {
	case n.Kind == pgcluster.SnagRoleSetting:
		more = append(more, "of "+n.Database)
	case n.Database != "":
		more = append(more, "database "+n.Database)
	}
	if bytes > 0 {
		more = append(more, words.Size(bytes))
	}
	text := strings.Trim(n.Name+" "+n.Detail, " ")
	if len(more) > 0 {
		text += " (" + strings.Join(more, ", ") + ")"
	}
	return text
}

// diskSpaceProblems compares the disk space that a node needs for the upgrade and for a rollback with its free space.
func diskSpaceProblems(s pgcluster.Survey) []pgcluster.Snag {
	if s.DataBytes == 0 {
		return nil
	}
	const forWAL = 256 << 20
	catalogs := 3*s.CatalogBytes + forWAL
	whole := int64(pgcluster.RoomToRestore(uint64(s.DataBytes))) + forWAL //nolint:gosec // Data sizes are non-negative and fit in an int64.
	lacks := func(kind pgcluster.SnagKind, needs int64) []pgcluster.Snag {
		if s.FreeBytes >= needs {
			return nil
		}
		return []pgcluster.Snag{{Kind: kind, Detail: fmt.Sprintf("needs %s, and has %s free", words.Size(needs), words.Size(s.FreeBytes))}}
	}
	switch {
	case s.Primary:
		return lacks(pgcluster.SnagRoom, whole)
	case s.FreeBytes < catalogs:
		return lacks(pgcluster.SnagRoom, catalogs)
	}
	return lacks(pgcluster.SnagRoomToUndo, whole)
}
