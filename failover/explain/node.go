package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Node is what is known of one node.
type Node struct {
	ID     pgcluster.NodeID
	State  State
	Well   bool
	Data   bool          // it has a PostgreSQL
	Age    time.Duration // of its report; -1 never seen
	Gap    int64         // bytes of WAL behind the primary; -1 unknown
	Lag    time.Duration // of replay; -1 unknown
	Lease  time.Duration // that is left
	Clock  *time.Duration
	Absent *Absence
	Report pgcluster.Report
	Feeds  []string // logical slots that end with this node
}

// Absence is why people have the cluster do without a node.
type Absence struct {
	What        Fact
	Ends        string // what to type to end it
	Maintenance bool
	Fenced      bool
}

// State is what a node is at, in a word.
type State = string

// States of nodes. A PostgreSQL that does not run is in the state of its process.
const (
	StateOpen      State = "open"      // the primary, which clients may write to
	StateClosed    State = "closed"    // runs as a primary, and lets nobody in
	StateStreaming State = "streaming" // from the primary
	StateDelayed   State = "delayed"   // it streams again once it has replayed what it has
	StateCutOff    State = "cut off"   // a standby that runs and does not stream
	StateSilent    State = "silent"    // its xpd is not heard
	StateEmpty     State = "empty"     // no data yet
	StateWitness   State = "witness"   // no PostgreSQL, on purpose
)

// Seen reports whether the node was heard lately.
func (n Node) Seen() bool { return n.Age >= 0 && n.State != StateSilent }

// node looks at whether the node is there, and what it should be.
func (x *examination) node(n Node) {
	if a := n.Absent; a != nil {
		if a.Fenced {
			x.add(CodeFenced, SeverityWarning, n.ID, a.What.String(), "once it may serve again: "+a.Ends)
		} else {
			x.add(CodeAbsent, SeverityNotice, n.ID, a.What.String(), "nothing: it ends by itself; or "+a.Ends)
		}
	}
	switch {
	case n.left():
	case !n.Seen():
		heard := "was never heard"
		if n.Age >= 0 {
			heard = "was not heard for " + Lasted(n.Age)
		}
		x.add(CodeNode, SeverityWarning, n.ID, heard,
			x.start([]pgcluster.NodeID{n.ID}, "")+"; if it never returns: pgctl node replace "+string(n.ID)+" NAME=HOST")
	case !n.Well && n.Absent == nil:
		problem := "is " + n.State
		if why := cmp.Or(n.Report.Order.Error, n.Report.LastError); why != "" {
			problem += ": " + why
		}
		x.add(CodeNode, SeverityWarning, n.ID, problem, cmp.Or(Remedy(n.Report), x.mend(n)))
	}
}

// down reports whether the node's PostgreSQL has ended.
func (n Node) down() bool {
	return n.State == string(pgcluster.ProcessCrashed) || n.State == string(pgcluster.ProcessStopped)
}

// left reports whether the node is left alone: whatever it is, people are about it.
func (n Node) left() bool { return n.Absent != nil && n.Absent.Maintenance }

// mend says what helps a node that is heard.
func (x *examination) mend(n Node) string {
	switch {
	case n.down() && n.Report.OutOfRoom():
		return "make room on its disk; xpd starts PostgreSQL again by itself"
	case n.down():
		return "read pg/log/postgres.log there; xpd starts PostgreSQL again by itself"
	case n.State == string(pgcluster.ProcessForeign):
		return "nothing there: its PostgreSQL is adopted once xpd runs on every host"
	case n.State == StateCutOff && x.Open && x.Obstacle == nil:
		return fmt.Sprintf("fix the network between %s and %s; if it is well, read pg/log/postgres.log there", n.ID, x.Primary)
	}
	return "wait: xpd fixes what it can by itself; if it stays so, see the log of xpd there"
}

// report looks at what the node says of itself.
func (x *examination) report(n Node) {
	if n.left() {
		return
	}
	x.replication(n)
	x.disks(n.Report)
	x.slots(n.Report)
	x.stalls(n.Report)
	x.kept(n.Report)
	x.host(n.Report)
	x.locks(n.Report)
	x.slowStandbys(n.Report)
	x.pool(n.Report)
	r := n.Report
	restart := "pgctl restart " + string(r.Node)
	for _, l := range []struct {
		code  Code
		items []string
		lead  string
		do    string
	}{
		{CodePending, r.Pending, "waits for a restart", restart + ", or pgctl restart --all"},
		{CodeRefused, r.Refused, "PostgreSQL refuses settings and runs without them", "correct them: pgctl settings set NAME=VALUE, or NAME= to take one back; --pg-setting of that xpd if it is not in pgctl settings"},
		{CodeOverridden, r.Overrides, "settings or roles of xpd's own were changed by hand, and are again what they were", "find out who did it; pgctl settings set is the way for what may be changed"},
		{CodeWeak, r.Weak, "commits do not wait for a standby, and may be lost", "ALTER ROLE or ALTER DATABASE … RESET synchronous_commit, unless it is meant so"},
		{CodeLogicalSlot, n.Feeds, "logical slots that the loss of this node would end", keepSlots(r) + ", or be ready to make them anew after a failover; drop them if nobody reads them"},
		{CodeCrowd, r.Crowd, "all connections are taken, and applications are refused", "end sessions that are left open, or lower the pools of applications; pgctl settings set max_connections=NUMBER, then pgctl restart, allows more"},
		{CodeCollation, r.Collations, "the collation version has changed, and indexes on text may miss rows in these databases", "once all hosts have the same system libraries, in each on the primary: REINDEX DATABASE CONCURRENTLY name; ALTER DATABASE name REFRESH COLLATION VERSION, or ALTER COLLATION name REFRESH VERSION"},
		{CodeUnready, r.Unready, "a change of primary would fail", "fix what it says, in PostgreSQL there; xpd looks again every few seconds"},
		{CodeUntold, r.Untold, "cannot send messages to", "mend the address, the keys or the way there; pgctl notify test --all tries, and what waits is sent by itself"},
		{CodeSink, r.Sinks, "cannot keep these sinks up to date", "xpd sink list says more; mend the sink, its keys or the way there, and it goes on from its place; xpd sink remove forgets one"},
		{CodeFeed, r.Feeds, "runs feeds that bring no data", "xpd feed list says why; mend the source or the feed's file, then xpd feed resume NAME; xpd feed pause silences one"},
		{CodeUncopied, r.UncopiedSlots, "copies logical slots of the primary when it is restarted", restart},
	} {
		if len(l.items) > 0 {
			x.add(l.code, SeverityWarning, r.Node, l.lead+": "+Few(l.items), l.do)
		}
	}
	x.feeds(r)
	if r.UnusedTLS != "" {
		x.add(CodeTLS, SeverityWarning, n.ID, "the files in its TLS folder are not taken, and those of before stay in use: "+r.UnusedTLS,
			"copy the right files; they are taken within seconds, without a restart")
	}
}

// replication looks at how far behind a standby is, and whether it may answer.
func (x *examination) replication(n Node) {
	if n.Data && n.Lease <= 0 && x.Open {
		x.add(CodeLease, SeverityWarning, n.ID, "holds no lease: it answers no requests",
			"see whether it hears the Raft leader; a node that has just started gets one by itself")
	}
	if n.Gap > int64(x.Bounds.Gap) && n.State != StateDelayed { //nolint:gosec // a few megabytes
		x.add(CodeBehind, SeverityWarning, n.ID, fmt.Sprintf("is %d MB of WAL behind: too far for commits to wait for it, and its slot keeps them on the primary", n.Gap>>20),
			"see whether the replication lag in pgctl status -w gets smaller; if not, look at the network and at the disk of the node")
	}
	if n.Lag > maxReplay {
		x.add(CodeReplay, SeverityWarning, n.ID, "replays what it was sent "+Tenths(n.Lag).String()+" ago: reads there are old, and a promotion takes longer",
			"end long queries on it, or look at its disk and processors")
	}
}

// stalls looks at what PostgreSQL or its disk does not do any more.
func (x *examination) stalls(r pgcluster.Report) {
	if r.ConnectStalled >= x.Bounds.Refused {
		x.add(CodeNoConnection, SeverityCritical, r.Node, NoConnections{r.Node, r.ConnectStalled}.String(),
			"see PostgreSQL's log there; if its postmaster was stopped by a signal, continue it (kill -CONT)")
	}
	const look = "look at the disk, and at the kernel's log, of that host"
	if r.WriteStalled >= x.Bounds.Hung {
		x.add(CodeNoWAL, SeverityCritical, r.Node, StalledWAL{r.Node, r.WriteStalled}.String(), look)
	}
	if r.DataStalled >= x.Bounds.Hung {
		x.add(CodeNoWAL, SeverityCritical, r.Node, StalledData{r.Node, r.DataStalled}.String(), look)
	}
	if r.WriteRefused != nil && r.WriteRefused.Disk {
		x.add(CodeNoWAL, SeverityCritical, r.Node, "its disk refuses writes: "+r.WriteRefused.Error,
			"make room on the disk; if there is some, look at the kernel's log of that host")
	}
	// Without failures, WAL is only on its way to the archive.
	if a := r.Archive; a != nil && a.Failed != "" {
		x.add(CodeArchive, SeverityWarning, r.Node,
			fmt.Sprintf("WAL is not archived: the archiver fails at %s, and has archived nothing for %s; %d files wait", a.Failed, a.For, a.Waiting),
			"see PostgreSQL's log there for what archive_command says; a backup cannot be rolled forward past that file, and pg_wal grows")
	}
}

// disks looks at what is free, once for each filesystem.
func (x *examination) disks(r pgcluster.Report) {
	var told []pgcluster.Disk
	for _, d := range r.Disks {
		same := func(o pgcluster.Disk) bool { return o.Free == d.Free && o.Total == d.Total }
		free := float64(d.Free) / float64(max(d.Total, 1)) * 100
		fullWithin := func(t time.Duration) bool { return free < diskWatched && d.FullIn > 0 && d.FullIn <= t }
		if d.Total == 0 || (free >= diskWarning && !fullWithin(fullWarning)) || slices.ContainsFunc(told, same) {
			continue
		}
		told = append(told, d)
		sev := SeverityWarning
		if free < diskCritical || fullWithin(fullCritical) {
			sev = SeverityCritical
		}
		do := "make the filesystem larger, or delete what is not PostgreSQL's; never delete in pg_wal"
		if len(r.SetAside) > 0 {
			do += "; WAL set aside may be deleted once nobody wants it"
		}
		x.add(CodeDisk, sev, r.Node, fmt.Sprintf("%.1f %% of %s (%s) is free: %d of %d MB%s", free, d.Path, d.Use, d.Free>>20, d.Total>>20, lasts(d)), do)
	}
}

// lasts says for how long the room on d does, if it gets less.
func lasts(d pgcluster.Disk) string {
	if d.FullIn == 0 {
		return ""
	}
	return fmt.Sprintf("; at this rate the disk is full in %s", strings.TrimSuffix(d.FullIn.String(), "0s"))
}

// slots looks at what keeps WAL.
func (x *examination) slots(r pgcluster.Report) {
	for _, s := range r.Slots {
		_, id, ours := pgcluster.ParseSlotName(s.Slot)
		problem := fmt.Sprintf("slot %s holds %d MB of WAL", s.Slot, s.Bytes>>20)
		var do string
		switch {
		case ours && s.Lost:
			continue // it is made anew, and its node copied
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
				problem += fmt.Sprintf("; %d MB are free%s", r.Disks[i].Free>>20, lasts(r.Disks[i]))
				break
			}
		}
		x.add(CodeSlotWAL, SeverityWarning, r.Node, problem, do)
	}
}

// kept tells of WAL that was set aside.
func (x *examination) kept(r pgcluster.Report) {
	if len(r.SetAside) == 0 {
		return
	}
	var size int64
	for _, a := range r.SetAside {
		size += a.Bytes
	}
	last := r.SetAside[len(r.SetAside)-1]
	x.add(CodeSetAside, SeverityNotice, r.Node,
		fmt.Sprintf("keeps %d MB of WAL that was never acknowledged, the newest of %s", (size+1<<20-1)>>20, Time(last.At)),
		"look into it with pg_waldump if somebody misses something; then delete "+last.Path)
}

// Remarks are what is remarkable about a node beside its state, though nothing may be wrong.
type Remarks struct {
	Absence Fact // nil if there is none
	Leaving bool
	Spare   bool // commits need not wait for it
	Zone    string
	Delay   time.Duration
}

// Notes tells them, and what a node says in its own words in its report r, a line each.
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
