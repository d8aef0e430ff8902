package checks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

func transactionChecks() []Check {
	return []Check{
		{Code: "wraparound", Finds: "databases close to transaction ID wraparound", database: checkWraparound},
		{Code: "lock-queue", Finds: "sessions that wait for a lock", primary: checkLockQueue},
		{Code: "idle-transaction", Finds: "sessions that are idle in transaction", node: checkIdleTransactions},
		{Code: "long-transaction", Finds: "long-running transactions", node: checkLongTransactions},
		{Code: "prepared-transaction", Finds: "orphaned prepared transactions (two-phase commit)", primary: checkPreparedTransactions},
		{Code: "vacuum-blocked", Finds: "what holds back the xmin horizon, and with it vacuum", primary: checkVacuumBlocked},
	}
}

func checkWraparound(f *collector, _ Facts, d Database) {
	const wraparoundLimit = 1 << 31 // the age at which 32-bit IDs wrap around
	for _, n := range []struct {
		name  string
		age   int64
		ageOf func(Table) int64
	}{
		{"transaction IDs", d.XIDAge, func(t Table) int64 { return t.XIDAge }},
		{"multixact IDs", d.MXIDAge, func(t Table) int64 { return t.MXIDAge }},
	} {
		used := share(float64(n.age), wraparoundLimit)
		s := Warning
		switch {
		case used < 0.5:
			continue
		case used >= 0.75:
			s = Critical
		}
		sql := []string{"VACUUM"} // VACUUM FREEZE would do more than is needed, and take longer.
		if oldest := slices.MaxFunc(append(d.Tables, Table{}), func(a, b Table) int { return cmp.Compare(n.ageOf(a), n.ageOf(b)) }); n.ageOf(oldest) > 0 {
			sql = []string{"VACUUM " + oldest.Name, sql[0]}
		}
		f.add(s, fmt.Sprintf("%s of the %s are used; at 100 %%, the database stops accepting writes to prevent wraparound", words.Percent(used), n.name),
			"vacuum the database; if that frees no IDs, run pgctl tune checks vacuum-blocked to see why", sql...)
	}
}

// The durations, in seconds, from which lock waits, idle transactions and long transactions are reported.
const (
	minute      = 60
	longWait    = 10
	idleTooLong = 5 * minute
	runTooLong  = 15 * minute
)

// checkLockQueue reports the sessions that block others and are not blocked themselves.
func checkLockQueue(f *collector, p Facts) {
	waits := map[int]Wait{}
	for _, w := range p.Server.Waits {
		waits[w.PID] = w
	}
	type queue struct {
		n      int64
		oldest Wait
	}
	queues := map[int]queue{}
	for _, w := range p.Server.Waits {
		if w.Age < longWait {
			continue
		}
		for _, blocker := range findRootBlockers(waits, w.PID) {
			q := queues[blocker]
			if q.n++; w.Age > q.oldest.Age {
				q.oldest = w
			}
			queues[blocker] = q
		}
	}
	var pids []int
	for pid := range queues {
		pids = append(pids, pid)
	}
	slices.Sort(pids)
	for _, pid := range pids {
		q := queues[pid]
		f.database = q.oldest.Database
		if pid == 0 { // pg_blocking_pids returns 0 for any prepared transaction.
			f.add(Warning, fmt.Sprintf("a prepared transaction has blocked %s for up to %s (%s)", words.CountNoun(q.n, "session"), formatSeconds(q.oldest.Age), q.oldest.Mode),
				"check with the transaction manager, then run COMMIT PREPARED or ROLLBACK PREPARED; the prepared transactions are: "+p.listPrepared(f.database))
			continue
		}
		f.add(Warning, fmt.Sprintf("session %d has blocked %s for up to %s (%s)%s",
			pid, words.CountNoun(q.n, "session"), formatSeconds(q.oldest.Age), q.oldest.Mode, p.describeSession(pid)),
			"make the blocking client end its transaction, or terminate its session", fmt.Sprintf("SELECT pg_terminate_backend(%d)", pid))
	}
}

// listPrepared returns the names of the prepared transactions in a database, or in all databases if database is empty.
func (n Facts) listPrepared(database string) string {
	var names []string
	for _, t := range n.Server.Prepared {
		if database == "" || t.Database == database {
			names = append(names, t.Name)
		}
	}
	return strings.Join(names, ", ")
}

// findRootBlockers returns the PIDs at the head of the lock queues in which a session waits.
func findRootBlockers(waits map[int]Wait, pid int) []int {
	var roots []int
	seen := map[int]bool{pid: true}
	for next := []int{pid}; len(next) > 0; next = next[1:] {
		w, waiting := waits[next[0]]
		if !waiting {
			roots = append(roots, next[0])
			continue
		}
		for _, b := range w.Blockers {
			if !seen[b] {
				seen[b] = true
				next = append(next, b)
			}
		}
	}
	return roots
}

// describeSession returns a clause with the state and client of a session that has an open transaction, or "".
func (n Facts) describeSession(pid int) string {
	for _, s := range n.Server.Open {
		if s.PID == pid {
			return fmt.Sprintf("; the blocking session is %s and belongs to %s", s.State, s.describeClient())
		}
	}
	return ""
}

func (s Session) describeClient() string {
	if s.Application == "" {
		return s.User
	}
	return s.User + " (" + s.Application + ")"
}

func checkIdleTransactions(f *collector, n Facts) {
	for _, s := range n.Server.Open {
		if s.State == "active" || s.Idle < idleTooLong {
			continue
		}
		f.database = s.Database
		f.add(Warning, fmt.Sprintf("session %d of %s has been idle in transaction for %s; the session holds its locks and prevents the removal of dead tuples",
			s.PID, s.describeClient(), formatSeconds(s.Idle)),
			"terminate the session, and set a timeout so that PostgreSQL terminates such sessions in the future", fmt.Sprintf("SELECT pg_terminate_backend(%d)", s.PID),
			fmt.Sprintf("ALTER ROLE %s SET idle_in_transaction_session_timeout = '1min'", s.User))
	}
}

func checkLongTransactions(f *collector, n Facts) {
	for _, s := range n.Server.Open {
		if s.State != "active" && s.Idle >= idleTooLong || s.Age < runTooLong {
			continue
		}
		f.database = s.Database
		f.add(Notice, fmt.Sprintf("session %d of %s has had a transaction open for %s: vacuum cannot remove rows that were deleted during that time",
			s.PID, s.describeClient(), formatSeconds(s.Age)),
			"cancel the session's statement, unless it is a backup or report that is expected to take this long", fmt.Sprintf("SELECT pg_cancel_backend(%d)", s.PID))
	}
}

func checkPreparedTransactions(f *collector, p Facts) {
	for _, t := range p.Server.Prepared {
		if t.Age < 60*minute {
			continue
		}
		f.database = t.Database
		f.add(Warning, fmt.Sprintf("the transaction %s of %s was prepared %s ago; until it ends, it holds its locks and prevents the removal of dead tuples",
			t.Name, t.Owner, formatSeconds(t.Age)),
			"check with the transaction manager, then end the prepared transaction", "ROLLBACK PREPARED "+t.Name)
	}
}

// checkVacuumBlocked reports the session, prepared transaction, slot or standby that holds back the xmin horizon the
// most.
func checkVacuumBlocked(f *collector, p Facts) {
	const minHorizon = 1_000_000 // the xmin age, in transactions, from which a finding is reported
	type holder struct {
		name, remedy string
		horizon      int64
		sql          []string
	}
	worst := holder{horizon: minHorizon - 1}
	for _, s := range p.Server.Open {
		if s.Horizon > worst.horizon {
			worst = holder{
				fmt.Sprintf("session %d of %s", s.PID, s.describeClient()), "terminate the session",
				s.Horizon,
				[]string{fmt.Sprintf("SELECT pg_terminate_backend(%d)", s.PID)},
			}
		}
	}
	for _, t := range p.Server.Prepared {
		if t.Horizon > worst.horizon {
			worst = holder{
				"the prepared transaction " + t.Name, "end the prepared transaction in the database " + t.Database,
				t.Horizon,
				[]string{"ROLLBACK PREPARED " + t.Name},
			}
		}
	}
	standbys := slices.Clone(p.Server.Receivers)
	for _, s := range p.Server.Slots {
		if _, node, managedByXPD := pgcluster.ParseSlotName(s.Name); managedByXPD { // A standby's hot_standby_feedback is stored in its slot.
			standbys = append(standbys, Receiver{Name: string(node), Horizon: s.Horizon})
		} else if s.Horizon > worst.horizon {
			worst = holder{
				"the replication slot " + s.Name, "resume the slot's consumer, or drop the slot if the consumer no longer exists",
				s.Horizon,
				[]string{fmt.Sprintf("SELECT pg_drop_replication_slot('%s')", s.Name)},
			}
		}
	}
	for _, r := range standbys {
		if r.Horizon > worst.horizon {
			worst = holder{
				"a statement on the standby " + r.Name,
				"find the statement with pgctl tune checks long-transaction, or run pgctl settings set hot_standby_feedback=off", r.Horizon, nil,
			}
		}
	}
	if worst.horizon >= minHorizon {
		f.add(Warning, fmt.Sprintf("%s prevents vacuum from removing the dead tuples of %s transactions", worst.name, words.Count(worst.horizon)),
			worst.remedy, worst.sql...)
	}
}
