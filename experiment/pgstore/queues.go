package pgstore

import (
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/dbtrace"
)

// Queue is the status of one group commit.
type Queue struct {
	Reads   bool // true for the lookup queue; all other queues write
	Waiting int  // queued requests
	Carried int  // requests in the current flush
	Step    dbtrace.Step
}

// Queues returns the status of all group commits. It takes no lock and does no I/O.
func Queues(s *Store) []Queue {
	all := []Queue{s.lookups.status(), s.uncached.status(), s.assignments.status(), s.exposures.status(), s.events.status(), s.aliases.status()}
	all[0].Reads = true
	return all
}

func (g *group[Q, A]) status() Queue {
	inside := g.active.Load()
	carried := min(g.flushing.Load(), inside) // Callers may have stopped waiting.
	return Queue{Waiting: int(inside - carried), Carried: int(carried), Step: g.errand.Step()}
}

// OfQueues reports whether sql is a statement of the group commits (ok), and whether it belongs to a lookup (reads).
// sql may be truncated, as PostgreSQL shows it.
func OfQueues(sql string) (reads, ok bool) {
	begins := func(whole string) bool { return sql != "" && strings.HasPrefix(whole, sql) }
	if slices.ContainsFunc(readingSQL(), begins) {
		return true, true
	}
	return false, slices.ContainsFunc(writingSQL(), begins)
}

// readingSQL and writingSQL list all statements for which requests about units may wait.
func readingSQL() []string {
	return []string{lookUpSQL, lookUpListsSQL, lookUpForcedSQL, lookUpPeopleSQL, versionSQL}
}

func writingSQL() []string {
	return []string{
		tables.GenericPlanSQL, tables.ByKeySQL, tryShareSQL, insertUnknownUnitsSQL, insertOptimisticSQL, uncachedDoneSQL,
		tables.CheckDefinitionsSQL, tables.InsertUnitsSQL, insertAssignmentsSQL, tables.AwaitStandbysSQL, readAssignmentsSQL,
		insertExposuresSQL, tables.AwaitStandbysIfUnwrittenSQL, readExposuresSQL, readOwnExposuresSQL, tables.InsertEventsSQL, readOwnEventsSQL, replaceEventsSQL,
		insertOverriddenSQL, sharePeopleSQL, joinedSQL, insertUnjoinedSQL,
		tables.ShareDefinitionsSQL, lockAliasesSQL, readPeopleSQL, lockPeopleSQL, writeAliasesSQL, insertAliasConflictsSQL,
	}
}
