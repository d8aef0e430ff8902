package pgstore

import (
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/errand"
)

// Queue is a group commit at one moment.
type Queue struct {
	Reads   bool // it looks units up; the others write
	Waiting int  // requests, for their turn
	Carried int  // requests in the flush that is under way
	Step    errand.Step
}

// Queues returns where the requests about units are. It takes no lock, and asks nobody.
func Queues(s *Store) []Queue {
	all := []Queue{s.lookups.queueNow(), s.strangers.queueNow(), s.assignments.queueNow(), s.exposures.queueNow(), s.events.queueNow(), s.aliases.queueNow()}
	all[0].Reads = true
	return all
}

func (g *group[Q, A]) queueNow() Queue {
	inside := g.inside.Load()
	carried := min(g.carried.Load(), inside) // the others have given up
	return Queue{Waiting: int(inside - carried), Carried: int(carried), Step: g.errand.Step()}
}

// OfQueues reports whether a statement, or the beginning of it that PostgreSQL shows, is one that
// the queues run, and whether it is that of a look-up.
func OfQueues(sql string) (reads, ok bool) {
	begins := func(whole string) bool { return sql != "" && strings.HasPrefix(whole, sql) }
	if slices.ContainsFunc(readingSQL(), begins) {
		return true, true
	}
	return false, slices.ContainsFunc(writingSQL(), begins)
}

// readingSQL and writingSQL are all statements that requests about units may wait for.
func readingSQL() []string {
	return []string{lookUpSQL, lookUpListsSQL, lookUpForcedSQL, lookUpPeopleSQL, versionSQL}
}

func writingSQL() []string {
	return []string{
		plannedOnceSQL, byKeySQL, tryShareSQL, insertStrangersSQL, insertGuessesSQL, guessedSQL,
		checkDefinitionsSQL, insertUnitsSQL, insertAssignmentsSQL, proveSQL, readAssignmentsSQL,
		insertExposuresSQL, proveUnwrittenSQL, readExposuresSQL, readOwnExposuresSQL, insertEventsSQL, readOwnEventsSQL, replaceEventsSQL,
		insertOverriddenSQL, sharePeopleSQL, joinedSQL, insertUnjoinedSQL,
		shareSQL, lockAliasesSQL, readPeopleSQL, lockPeopleSQL, writeAliasesSQL, spoilJoinedSQL,
	}
}
