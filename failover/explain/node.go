package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Node is the input for the findings about one node.
type Node struct {
	ID     pgcluster.NodeID
	State  State
	Well   bool
	Data   bool          // True if the node runs PostgreSQL.
	Age    time.Duration // The age of the node's report, or -1 if there has been none.
	Gap    int64         // Bytes of WAL behind the primary, or -1 if unknown.
	Lag    time.Duration // The replay lag, or -1 if unknown.
	Lease  time.Duration // The remaining time of the node lease.
	Clock  *time.Duration
	Absent *Absence
	Report pgcluster.Report
	Feeds  []string // Logical slots that would be lost with this node.
}

// Absence describes a node's maintenance, fence or reclone.
type Absence struct {
	What        Fact
	Ends        string // The command that ends the absence.
	Maintenance bool
	Fenced      bool
}

// State is a node's state in one word.
type State = string

// States of nodes. If PostgreSQL is not running, the node has the state of the process instead.
const (
	StateOpen      State = "open"      // The primary, open for writes.
	StateClosed    State = "closed"    // Runs as a primary but accepts no clients.
	StateStreaming State = "streaming" // A standby that streams from the primary.
	StateDelayed   State = "delayed"   // A delayed standby, which streams again after it has replayed its WAL.
	StateCutOff    State = "cut off"   // A running standby that does not stream.
	StateSilent    State = "silent"    // The node's xpd is unreachable.
	StateEmpty     State = "empty"     // The node has no data yet.
	StateWitness   State = "witness"   // A witness, which runs no PostgreSQL.
)

// Seen reports whether the node has reported recently.
func (n Node) Seen() bool { return n.Age >= 0 && n.State != StateSilent }

// checkNode reports a node that is absent, unreachable or unhealthy.
func (ck *checker) checkNode(n Node) {
	if a := n.Absent; a != nil {
		if a.Fenced {
			ck.add(CodeFenced, finding.SeverityWarning, n.ID, a.What.String(), "once it may serve again: "+a.Ends)
		} else {
			ck.add(CodeAbsent, finding.SeverityNotice, n.ID, a.What.String(), "nothing: it ends by itself; or "+a.Ends)
		}
	}
	switch {
	case n.inMaintenance():
	case !n.Seen():
		heard := "was never heard"
		if n.Age >= 0 {
			heard = "was not heard for " + Lasted(n.Age)
		}
		ck.add(CodeNode, finding.SeverityWarning, n.ID, heard,
			ck.startRemedy([]pgcluster.NodeID{n.ID}, "")+"; if it never returns: pgctl node replace "+string(n.ID)+" NAME=HOST")
	case !n.Well && n.Absent == nil:
		problem := "is " + n.State
		if why := cmp.Or(n.Report.Order.Error, n.Report.LastError); why != "" {
			problem += ": " + why
		}
		ck.add(CodeNode, finding.SeverityWarning, n.ID, problem, cmp.Or(Remedy(n.Report), ck.nodeRemedy(n)))
	}
}

// isDown reports whether the node's PostgreSQL has stopped or crashed.
func (n Node) isDown() bool {
	return n.State == string(pgcluster.ProcessCrashed) || n.State == string(pgcluster.ProcessStopped)
}

// inMaintenance reports whether the node is in maintenance, which suppresses most findings about it.
func (n Node) inMaintenance() bool { return n.Absent != nil && n.Absent.Maintenance }

// nodeRemedy returns the advice for a reachable but unhealthy node.
func (ck *checker) nodeRemedy(n Node) string {
	switch {
	case n.isDown() && n.Report.OutOfRoom():
		return "make room on its disk; xpd starts PostgreSQL again by itself"
	case n.isDown():
		return "read pg/log/postgres.log there; xpd starts PostgreSQL again by itself"
	case n.State == string(pgcluster.ProcessForeign):
		return "nothing there: its PostgreSQL is adopted once xpd runs on every host"
	case n.State == StateCutOff && ck.Open && ck.Obstacle == nil:
		return fmt.Sprintf("fix the network between %s and %s; if it is well, read pg/log/postgres.log there", n.ID, ck.Primary)
	}
	return "wait: xpd fixes what it can by itself; if it stays so, see the log of xpd there"
}

// checkReport derives findings from the node's own report.
func (ck *checker) checkReport(n Node) {
	if n.inMaintenance() {
		return
	}
	ck.checkReplication(n)
	ck.checkDisks(n.Report)
	ck.checkSlots(n.Report)
	ck.checkStalls(n.Report)
	ck.checkDivergedWAL(n.Report)
	ck.checkHost(n.Report)
	ck.checkLocks(n.Report)
	ck.checkSlowStandbys(n.Report)
	ck.checkPool(n.Report)
	r := n.Report
	restart := "pgctl restart " + string(r.Node)
	for _, l := range []struct {
		code  finding.Code
		items []string
		lead  string
		do    string
	}{
		{CodePending, r.Pending, "waits for a restart", restart + ", or pgctl restart --all"},
		{CodeRefused, r.Refused, "PostgreSQL refuses settings and runs without them", "correct them: pgctl settings set NAME=VALUE, or NAME= to take one back; --pg-setting of that xpd if it is not in pgctl settings"},
		{CodeOverridden, r.Overrides, "settings or roles of xpd's own were changed by hand, and are again what they were", "find out who did it; pgctl settings set is the way for what may be changed"},
		{CodeWeak, r.Weak, "commits do not wait for a standby, and may be lost", "ALTER ROLE or ALTER DATABASE … RESET synchronous_commit, unless it is meant so"},
		{CodeLogicalSlot, n.Feeds, "logical slots that the loss of this node would end", logicalSlotRemedy(r) + ", or be ready to make them anew after a failover; drop them if nobody reads them"},
		{CodeCrowd, r.Crowd, "all connections are taken, and applications are refused", "end sessions that are left open, or lower the pools of applications; pgctl settings set max_connections=NUMBER, then pgctl restart, allows more"},
		{CodeCollation, r.Collations, "the collation version has changed, and indexes on text may miss rows in these databases", "once all hosts have the same system libraries, in each on the primary: REINDEX DATABASE CONCURRENTLY name; ALTER DATABASE name REFRESH COLLATION VERSION, or ALTER COLLATION name REFRESH VERSION"},
		{CodeUnready, r.Unready, "a change of primary would fail", "fix what it says, in PostgreSQL there; xpd looks again every few seconds"},
		{CodeUncopied, r.UncopiedSlots, "copies logical slots of the primary when it is restarted", restart},
	} {
		if len(l.items) > 0 {
			ck.add(l.code, finding.SeverityWarning, r.Node, l.lead+": "+words.ShortList(l.items), l.do)
		}
	}
	ck.reportSlotCosts(r)
	ck.found = append(ck.found, finding.ReadReport(r)...)
	if r.UnusedTLS != "" {
		ck.add(CodeTLS, finding.SeverityWarning, n.ID, "the files in its TLS folder are not taken, and those of before stay in use: "+r.UnusedTLS,
			"copy the right files; they are taken within seconds, without a restart")
	}
}

// checkReplication reports a missing lease and replication lag.
func (ck *checker) checkReplication(n Node) {
	if n.Data && n.Lease <= 0 && ck.Open {
		ck.add(CodeLease, finding.SeverityWarning, n.ID, "holds no lease: it answers no requests",
			"see whether it hears the Raft leader; a node that has just started gets one by itself")
	}
	if n.Gap > int64(ck.Bounds.Gap) && n.State != StateDelayed { //nolint:gosec // The threshold is only a few megabytes.
		ck.add(CodeBehind, finding.SeverityWarning, n.ID, fmt.Sprintf("is %d MB of WAL behind: too far for commits to wait for it, and its slot keeps them on the primary", n.Gap>>20),
			"see whether the replication lag in pgctl status -w gets smaller; if not, look at the network and at the disk of the node")
	}
	if n.Lag > maxReplayLag {
		ck.add(CodeReplay, finding.SeverityWarning, n.ID, "replays what it was sent "+Tenths(n.Lag).String()+" ago: reads there are old, and a promotion takes longer",
			"end long queries on it, or look at its disk and processors")
	}
}

// checkStalls reports stalled connections, a stalled or failing disk, and a failing WAL archiver.
func (ck *checker) checkStalls(r pgcluster.Report) {
	if r.ConnectStalled >= ck.Bounds.Refused {
		ck.add(CodeNoConnection, finding.SeverityCritical, r.Node, NoConnections{r.Node, r.ConnectStalled}.String(),
			"see PostgreSQL's log there; if its postmaster was stopped by a signal, continue it (kill -CONT)")
	}
	const diskRemedy = "look at the disk, and at the kernel's log, of that host"
	if r.WriteStalled >= ck.Bounds.Hung {
		ck.add(CodeNoWAL, finding.SeverityCritical, r.Node, StalledWAL{r.Node, r.WriteStalled}.String(), diskRemedy)
	}
	if r.DataStalled >= ck.Bounds.Hung {
		ck.add(CodeNoWAL, finding.SeverityCritical, r.Node, StalledData{r.Node, r.DataStalled}.String(), diskRemedy)
	}
	if r.WriteRefused != nil && r.WriteRefused.Disk {
		ck.add(CodeNoWAL, finding.SeverityCritical, r.Node, "its disk refuses writes: "+r.WriteRefused.Error,
			"make room on the disk; if there is some, look at the kernel's log of that host")
	}
	// Waiting WAL files are normal unless the archiver fails.
	if a := r.Archive; a != nil && a.Failed != "" {
		ck.add(CodeArchive, finding.SeverityWarning, r.Node,
			fmt.Sprintf("WAL is not archived: the archiver fails at %s, and has archived nothing for %s; %d files wait", a.Failed, a.For, a.Waiting),
			"see PostgreSQL's log there for what archive_command says; a backup cannot be rolled forward past that file, and pg_wal grows")
	}
}

// checkDisks reports low disk space, once per filesystem.
func (ck *checker) checkDisks(r pgcluster.Report) {
	var reported []pgcluster.Disk
	for _, d := range r.Disks {
		same := func(o pgcluster.Disk) bool { return o.Free == d.Free && o.Total == d.Total }
		free := float64(d.Free) / float64(max(d.Total, 1)) * 100
		fullWithin := func(t time.Duration) bool { return free < diskWatched && d.FullIn > 0 && d.FullIn <= t }
		if d.Total == 0 || (free >= diskWarning && !fullWithin(fullWarning)) || slices.ContainsFunc(reported, same) {
			continue
		}
		reported = append(reported, d)
		sev := finding.SeverityWarning
		if free < diskCritical || fullWithin(fullCritical) {
			sev = finding.SeverityCritical
		}
		do := "make the filesystem larger, or delete what is not PostgreSQL's; never delete in pg_wal"
		if len(r.SetAside) > 0 {
			do += "; WAL set aside may be deleted once nobody wants it"
		}
		ck.add(CodeDisk, sev, r.Node, fmt.Sprintf("%.1f %% of %s (%s) is free: %d of %d MB%s", free, d.Path, d.Use, d.Free>>20, d.Total>>20, describeTimeToFull(d)), do)
	}
}

// describeTimeToFull returns a clause that says when d will be full, or "" if d is not filling up.
func describeTimeToFull(d pgcluster.Disk) string {
	if d.FullIn == 0 {
		return ""
	}
	return fmt.Sprintf("; at this rate the disk is full in %s", strings.TrimSuffix(d.FullIn.String(), "0s"))
}

// checkSlots reports replication slots that retain WAL or have lost it.
func (ck *checker) checkSlots(r pgcluster.Report) {
	for _, s := range r.Slots {
		_, id, ours := pgcluster.ParseSlotName(s.Slot)
		problem := fmt.Sprintf("slot %s holds %d MB of WAL", s.Slot, s.Bytes>>20)
		var do string
		switch {
		case ours && s.Lost:
			continue // xpd recreates the slot and reclones its node.
		case ours:
			do = fmt.Sprintf("bring back %[1]s, or remove it: pgctl node remove %[1]s; past max_slot_wal_keep_size it is let go, and copied when it is back", id)
		case s.Lost:
			problem = fmt.Sprintf("slot %s has lost the WAL that it held: its consumer cannot go on", s.Slot)
			do = fmt.Sprintf("start again there with another slot, and drop this one: SELECT pg_drop_replication_slot('%s')", s.Slot)
		default:
			do = fmt.Sprintf("start its consumer; if there is none: SELECT pg_drop_replication_slot('%s')", s.Slot)
		}
		for _, use := range []string{"wal", "data"} {
			if i := slices.IndexFunc(r.Disks, func(d pgcluster.Disk) bool { return d.Use == use }); i >= 0 && !s.Lost {
				problem += fmt.Sprintf("; %d MB are free%s", r.Disks[i].Free>>20, describeTimeToFull(r.Disks[i]))
				break
			}
		}
		ck.add(CodeSlotWAL, finding.SeverityWarning, r.Node, problem, do)
	}
}

// checkDivergedWAL reports the diverged WAL that a node has saved.
func (ck *checker) checkDivergedWAL(r pgcluster.Report) {
	if len(r.SetAside) == 0 {
		return
	}
	var size int64
	for _, a := range r.SetAside {
		size += a.Bytes
	}
	last := r.SetAside[len(r.SetAside)-1]
	ck.add(CodeSetAside, finding.SeverityNotice, r.Node,
		fmt.Sprintf("keeps %d MB of WAL that was never acknowledged, the newest of %s", (size+1<<20-1)>>20, Time(last.At)),
		"look into it with pg_waldump if somebody misses something; then delete "+last.Path)
}

// Remarks are notable facts about a node that are not necessarily problems.
type Remarks struct {
	Absence Fact // Nil if the node is not absent.
	Leaving bool
	Spare   bool // True if the node is not needed in the sync set because of its zone.
	Zone    string
	Delay   time.Duration
}

// Notes returns one line for each remark in m and for each message in the node's report r.
func Notes(m Remarks, r pgcluster.Report) []string {
	var out []string
	if m.Absence != nil {
		out = append(out, m.Absence.String())
	}
	if r.Order.Error != "" {
		out = append(out, fmt.Sprintf("%s: %s", r.Order.Kind, r.Order.Error))
	}
	if r.LastError != "" {
		out = append(out, r.LastError)
	}
	if r.Stopping {
		out = append(out, "xpd is stopping")
	}
	if m.Leaving {
		out = append(out, "is being removed, once no commit waits for it")
	}
	if m.Delay > 0 {
		out = append(out, fmt.Sprintf("replays %s late on purpose; its lag is what comes on top", Lasted(m.Delay)))
	}
	if m.Spare {
		out = append(out, fmt.Sprintf("streams; commits need not wait for it: it is in zone %s, like the primary, and enough others are not", m.Zone))
	}
	return out
}
