package pgstore

import (
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/dbtrace"
	"github.com/xpd-platform/xpd/internal/writehealth"
)

// Queue is the status of one group commit queue, which batches requests into a single transaction.
type Queue struct {
	Reads   bool         // true for the lookup queue; all other queues write
	Waiting int          // the number of queued requests
	Carried int          // the number of requests in the transaction that is in progress
	Step    dbtrace.Step // the current phase of that transaction

	Purpose  string             // what the queue does, such as "store events"
	Assigns  bool               // true for the queues that a request for treatments needs
	Failures writehealth.Streak // the requests that have failed since the queue's last success
}

// Queues returns the status of all group commits. It takes no lock and does no I/O.
func Queues(s *Store) []Queue {
	queues := []Queue{
		s.lookups.status("look up assignments"), s.uncached.status("store assignments"), s.assignments.status("store assignments"),
		s.exposures.status("store exposures"), s.events.status("store events"), s.aliases.status("merge identities"),
	}
	queues[0].Reads, queues[0].Assigns, queues[1].Assigns, queues[2].Assigns = true, true, true, true
	return queues
}

func (g *group[Q, A]) status(purpose string) Queue {
	active := g.active.Load()
	flushing := min(g.flushing.Load(), active) // Callers may have stopped waiting.
	return Queue{Waiting: int(active - flushing), Carried: int(flushing), Step: g.span.Step(), Purpose: purpose, Failures: g.health.Streak()}
}

// OfQueues reports whether sql is a statement of the group commits (ok), and whether it belongs to a lookup (reads).
// sql may be truncated, as PostgreSQL shows it.
func OfQueues(sql string) (reads, ok bool) {
	startsWithSQL := func(statement string) bool { return sql != "" && strings.HasPrefix(statement, sql) }
	if slices.ContainsFunc(readingSQL(), startsWithSQL) {
		return true, true
	}
	return false, slices.ContainsFunc(writingSQL(), startsWithSQL)
}

// readingSQL and writingSQL list all statements for which requests about units may wait.
func readingSQL() []string {
	return []string{lookUpSQL, lookUpListsSQL, lookUpForcedSQL, lookUpIdentitiesSQL, versionSQL}
}

func writingSQL() []string {
	return []string{
		tables.GenericPlanSQL, tables.ByKeySQL, tryShareSQL, insertUnknownUnitsSQL, insertOptimisticSQL, uncachedDoneSQL,
		tables.CheckDefinitionsSQL, tables.InsertUnitsSQL, insertAssignmentsSQL, tables.AwaitStandbysSQL, readAssignmentsSQL,
		insertExposuresSQL, tables.AwaitStandbysIfUnwrittenSQL, readExposuresSQL, readOwnExposuresSQL, tables.InsertEventsSQL, readOwnEventsSQL, replaceEventsSQL(),
		insertOverriddenSQL, shareIdentitiesSQL, changedIdentitiesSQL, insertIfUnchangedSQL,
		tables.ShareErasuresSQL, tables.FindErasedSQL, lockIfEarlySQL, keepEarlyExposuresSQL,
		tables.InsertEventUnitsSQL, tables.KeepEarliestEventsSQL,
		tables.ShareDefinitionsSQL, lockAliasesSQL, readIdentitiesSQL, lockIdentitiesSQL, writeAliasesSQL, insertAliasConflictsSQL,
	}
}
