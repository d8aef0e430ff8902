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

// UpgradePlan is the dry run of a major upgrade: its steps, its expected pause, and its blockers and warnings.
type UpgradePlan struct {
	From      int                `json:"from"`
	To        int                `json:"to"`
	Possible  bool               `json:"possible"` // True if nothing blocks the upgrade.
	Pause     time.Duration      `json:"pause_ns"` // The expected pause of writes, or 0 if pg_upgrade was not tested on a copy of the schema.
	Steps     []string           `json:"steps"`
	Obstacles []Obstacle         `json:"obstacles"` // The blockers, followed by the warnings.
	Surveys   []pgcluster.Survey `json:"surveys"`   // The preflight check of each data node.

	// Restrictions are the effects of rollback replication on applications, until the upgrade is finished.
	Restrictions []string `json:"restrictions"`
}

// Obstacle groups the preflight problems of one kind, with their remedy.
type Obstacle struct {
	Kind   pgcluster.SnagKind `json:"kind"`
	Blocks bool               `json:"blocks"` // True for a blocker, and false for a warning.
	What   string             `json:"what"`   // A description of the problem.
	Items  []string           `json:"items"`  // The affected objects or nodes.
	Do     string             `json:"do"`     // The remedy.
}

// blockerTemplates returns the text for each kind of preflight problem (pgcluster.Snag) that blocks an upgrade. {from} and {to}
// are placeholders for the major versions.
func blockerTemplates() []Obstacle {
	blocker := func(kind pgcluster.SnagKind, problem, remedy string) Obstacle {
		return Obstacle{Kind: kind, Blocks: true, What: problem, Do: remedy}
	}
	return []Obstacle{
		blocker(pgcluster.SnagUnanswered, "Some nodes could not be checked", "bring these nodes back, or upgrade their xpd; pgctl doctor shows what is wrong"),
		blocker(pgcluster.SnagRefused, "The cluster's current state does not allow an upgrade", "resolve this problem first"),
		blocker(pgcluster.SnagPrograms, "PostgreSQL {to} is not ready on every node",
			"install PostgreSQL {to} alongside {from}, one host at a time (docs/operations/major-upgrade.md)"),
		blocker(pgcluster.SnagExtension, "Extensions are not installed for PostgreSQL {to}",
			"run apt-get install postgresql-{to}-NAME on these nodes, or DROP EXTENSION"),
		blocker(pgcluster.SnagLibrary, "Libraries are not installed for PostgreSQL {to}",
			"install the libraries on these nodes, or drop the functions and settings that refer to them"),
		blocker(pgcluster.SnagSystemSetting, "PostgreSQL {to} would not start with these ALTER SYSTEM settings", "run ALTER SYSTEM RESET name on these nodes"),
		blocker(pgcluster.SnagRoleSetting, "PostgreSQL {to} rejects these settings of roles or databases",
			"run ALTER ROLE or ALTER DATABASE … RESET name on the primary"),
		blocker(pgcluster.SnagRoom, "Disk space is insufficient",
			"free disk space or enlarge the disk; the primary keeps the data of {from} next to a copy of {to}, so a switchover to a node with a larger disk also helps"),
		blocker(pgcluster.SnagTablespace, "xpd cannot upgrade a cluster with tablespaces",
			"run ALTER TABLE ALL IN TABLESPACE name SET TABLESPACE pg_default, and the same with ALTER INDEX, then DROP TABLESPACE"),
		blocker(pgcluster.SnagSlot, "Logical slots would be lost",
			"let the consumers catch up, drop the slots with pg_drop_replication_slot, and recreate the slots after the upgrade"),
		blocker(pgcluster.SnagSubscription, "Subscriptions would lose their replication position", "run DROP SUBSCRIPTION, and subscribe again after the upgrade"),
		blocker(pgcluster.SnagPrepared, "Prepared transactions exist", "run COMMIT PREPARED or ROLLBACK PREPARED"),
		blocker(pgcluster.SnagClosedDatabase, "pg_upgrade requires that template0 rejects connections and that all other databases accept them",
			"run ALTER DATABASE name ALLOW_CONNECTIONS, or DROP DATABASE"),
		blocker(pgcluster.SnagBackupTool, "pgBackRest is too old to back up PostgreSQL {to}", "install a newer pgBackRest on all nodes"),
		blocker(pgcluster.SnagRehearsal, "pg_upgrade fails on a copy of the schema", "on the primary, change or drop the objects that pg_upgrade names"),
	}
}

// warningTemplates is like blockerTemplates, for the problems that do not block an upgrade.
func warningTemplates() []Obstacle {
	warning := func(kind pgcluster.SnagKind, problem, remedy string) Obstacle {
		return Obstacle{Kind: kind, What: problem, Do: remedy}
	}
	return []Obstacle{
		warning(pgcluster.SnagIndex,
			"These indexes may miss rows, because the collation has changed with the system libraries, or will change if PostgreSQL {to} uses another ICU version",
			"once all hosts have the same system libraries, run REINDEX INDEX CONCURRENTLY for each index, "+
				"then ALTER DATABASE name REFRESH COLLATION VERSION or ALTER COLLATION name REFRESH VERSION. "+
				"Do this before the upgrade, which discards the old collation version. Reindex ICU indexes right after the upgrade"),
		warning(pgcluster.SnagSearchPath,
			"These materialized views and indexes use functions that depend on search_path, so REFRESH, REINDEX and ANALYZE can fail on {to}",
			"before the upgrade, run ALTER FUNCTION name SET search_path = public (or the schemas that the function needs)"),
		warning(pgcluster.SnagArchive, "Timelines restart at 1, so new WAL files get names that already exist in your own WAL archive",
			"archive to a new location from the upgrade on, and take a new base backup; do the same after --undo"),
		warning(pgcluster.SnagUnlogged, "Unlogged tables will be empty, as after a switchover", "to keep their rows, run ALTER TABLE name SET LOGGED"),
		warning(pgcluster.SnagSetting, "PostgreSQL {to} will run without these settings", "run pgctl settings set name=, or remove the setting from xpd.yaml"),
		warning(pgcluster.SnagCopy, "The copy of the schema is incomplete, so the dry run may have missed a problem",
			"if pg_upgrade fails, xpd aborts the upgrade and PostgreSQL {from} accepts writes again"),
		warning(pgcluster.SnagKeyless, "Tables without a usable key are copied in full while --undo pauses writes",
			"for a shorter pause, give large tables a primary key without generated columns and the default replica identity before the upgrade"),
		warning(pgcluster.SnagLargeObjects, "Large objects are upgraded, but --undo is refused once a large object has changed",
			"do not change large objects until --finish, or accept that you cannot roll back"),
		warning(pgcluster.SnagRoomToUndo, "A standby has too little disk space for the copy of PostgreSQL {from} that --undo needs",
			"free disk space, or accept that you cannot roll back"),
		warning(pgcluster.SnagOldExtension, "Extensions stay at their current version", "after --finish, run ALTER EXTENSION name UPDATE"),
	}
}

// rollbackRestrictions lists the unavoidable side effects of rollback replication, which is the logical replication that keeps
// the old version up to date after an upgrade.
func rollbackRestrictions() []string {
	return []string{
		"Any role that owns a table can escalate to superuser through rollback replication.",
		"Dumps include the publication xpd_upgrade_back. Pass --no-publications to pg_dump or pg_restore.",
		"ALTER TABLE … SET UNLOGGED fails for replicated tables.",
		"wal_level is logical. hot_standby_feedback is on, so long queries on standbys delay vacuum on the primary.",
		"--undo is refused after some changes, such as a new database, type, extension or materialized view (docs/operations/major-upgrade.md).",
	}
}

// PlanUpgrade builds the plan for an upgrade to major version to, from the preflight checks (surveys) of the data nodes.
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
	alone := len(surveys) == 1 && primary.Primary // Only a single node can be upgraded without standbys.
	versions := strings.NewReplacer("{from}", fmt.Sprint(p.From), "{to}", fmt.Sprint(to))
	for _, o := range slices.Concat(blockerTemplates(), warningTemplates()) {
		if o.Items = problemItems(o.Kind, surveys); len(o.Items) > 0 && (!alone || !needsStandbys(o.Kind)) {
			o.What, o.Do = versions.Replace(o.What), versions.Replace(o.Do)+adviseOnOwnTables(o)
			p.Obstacles, p.Possible = append(p.Obstacles, o), p.Possible && !o.Blocks
		}
	}
	if alone {
		p.Restrictions, p.Steps = []string{}, []string{
			fmt.Sprintf("While it serves clients, %s prepares PostgreSQL %d next to its current data.", primary.Node, to),
			fmt.Sprintf("Writes pause: %s stops and runs pg_upgrade --link. If that fails, PostgreSQL %d starts again.", primary.Node, p.From),
			fmt.Sprintf("PostgreSQL %d accepts writes. A single node cannot roll back with --undo, so run pgctl backup create first.", to),
		}
	} else if primary.Primary {
		p.Steps = []string{
			fmt.Sprintf("While the cluster serves clients, a standby prepares PostgreSQL %d next to its current data.", to),
			fmt.Sprintf("Writes pause: %s stops, that standby runs pg_upgrade --link, and the other standbys copy its new catalogs (%s). "+
				"The data (%s, with %s in %s) is not copied.",
				primary.Node, words.Size(primary.CatalogBytes), words.Size(primary.DataBytes),
				words.CountNoun(primary.Tables, "table"), words.CountNoun(primary.Databases, "database")),
			fmt.Sprintf("PostgreSQL %d accepts writes, at first with rough planner statistics; full statistics follow.", to),
			fmt.Sprintf("%s clones the new primary, and also keeps PostgreSQL %d up to date for pgctl upgrade --undo, until you run pgctl upgrade --finish.",
				primary.Node, p.From),
		}
	}
	return p
}

// needsStandbys reports whether a warning applies only to an upgrade that converts a standby and can be rolled back.
func needsStandbys(kind pgcluster.SnagKind) bool {
	return kind == pgcluster.SnagKeyless || kind == pgcluster.SnagLargeObjects || kind == pgcluster.SnagUnlogged
}

// expectedPause estimates how long an upgrade pauses writes. It adds estimates for the unmeasured steps to s.Rehearsal, the
// duration of the pg_upgrade dry run. Run make bench-upgrade to check the accuracy of the estimates.
func expectedPause(s pgcluster.Survey) time.Duration {
	const (
		stopAndStart          = 2500 * time.Millisecond
		perDatabase           = 100 * time.Millisecond
		perTable              = 2 * time.Millisecond
		perPage               = 70 * time.Microsecond
		perLargeObject        = 100 * time.Microsecond
		catalogBytesPerSecond = 50 << 20
	)
	return (s.Rehearsal + stopAndStart + time.Duration(s.Databases)*perDatabase + time.Duration(s.Tables)*perTable +
		time.Duration(s.SampledPages)*perPage + time.Duration(s.LargeObjects)*perLargeObject +
		time.Duration(s.CatalogBytes/(catalogBytesPerSecond/1000))*time.Millisecond).Round(100 * time.Millisecond)
}

// problemItems describes the preflight problems of one kind, largest first and without duplicates. A node-specific
// problem names its nodes unless it affects all nodes.
func problemItems(kind pgcluster.SnagKind, surveys []pgcluster.Survey) []string {
	var problems []pgcluster.Snag
	nodes, sizes := map[pgcluster.Snag][]string{}, map[pgcluster.Snag]int64{}
	for _, s := range surveys {
		for _, n := range append(diskSpaceProblems(s), s.Snags...) {
			size := n.Bytes
			n.Bytes = 0 // The size differs between nodes, so it must not be part of the map key.
			if n.Kind != kind || slices.Contains(nodes[n], string(s.Node)) || isNegligible(n, size) {
				continue
			}
			if nodes[n] == nil {
				problems = append(problems, n)
			}
			nodes[n], sizes[n] = append(nodes[n], string(s.Node)), max(sizes[n], size)
		}
	}
	slices.SortStableFunc(problems, func(a, b pgcluster.Snag) int { return cmp.Compare(sizes[b], sizes[a]) })
	items := make([]string, len(problems))
	for i, n := range problems {
		items[i] = describeProblem(n, sizes[n])
		if isNodeSpecific(kind) && len(nodes[n]) < len(surveys) {
			items[i] = strings.Join(nodes[n], ", ") + ": " + items[i]
		}
	}
	return items
}

// adviseOnOwnTables returns further advice if o lists a table of xpd's incremental aggregates. Those tables remain only while a node runs
// a release without the report engine.
func adviseOnOwnTables(o Obstacle) string {
	isOwn := func(item string) bool { return strings.HasPrefix(item, "public.kept_total (database xpd,") }
	if o.Kind != pgcluster.SnagKeyless || !slices.ContainsFunc(o.Items, isOwn) {
		return ""
	}
	return ". xpd drops its own table kept_total once every node runs this release, so finish the upgrade of xpd first"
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

// describeProblem describes one affected object, followed by its database and its size if they are known.
func describeProblem(n pgcluster.Snag, bytes int64) string {
	var details []string
	switch {
	case n.Kind == pgcluster.SnagRoleSetting:
		details = append(details, "of "+n.Database)
	case n.Database != "":
		details = append(details, "database "+n.Database)
	}
	if bytes > 0 {
		details = append(details, words.Size(bytes))
	}
	text := strings.Trim(n.Name+" "+n.Detail, " ")
	if len(details) > 0 {
		text += " (" + strings.Join(details, ", ") + ")"
	}
	return text
}

// diskSpaceProblems compares the disk space that a node needs for the upgrade and for a rollback with its free space.
// The primary needs space for a full copy of the data. A standby needs space for the new catalogs, and for a full copy
// only in a rollback.
func diskSpaceProblems(s pgcluster.Survey) []pgcluster.Snag {
	if s.DataBytes == 0 {
		return nil
	}
	const walReserve = 256 << 20
	catalogs := 3*s.CatalogBytes + walReserve
	fullCopy := int64(pgcluster.RoomToRestore(uint64(s.DataBytes))) + walReserve //nolint:gosec // Data sizes are non-negative and fit in an int64.
	checkSpace := func(kind pgcluster.SnagKind, needs int64) []pgcluster.Snag {
		if s.FreeBytes >= needs {
			return nil
		}
		return []pgcluster.Snag{{Kind: kind, Detail: fmt.Sprintf("needs %s, and has %s free", words.Size(needs), words.Size(s.FreeBytes))}}
	}
	switch {
	case s.Primary:
		return checkSpace(pgcluster.SnagRoom, fullCopy)
	case s.FreeBytes < catalogs:
		return checkSpace(pgcluster.SnagRoom, catalogs)
	}
	return checkSpace(pgcluster.SnagRoomToUndo, fullCopy)
}
