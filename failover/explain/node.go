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
	Well   bool             // True if the node is healthy in its role.
	Data   bool             // True if the node runs PostgreSQL.
	Age    time.Duration    // The age of the node's report, or -1 if there has been none.
	Gap    int64            // Bytes of WAL behind the primary, or -1 if unknown.
	Lag    time.Duration    // The replay lag, or -1 if unknown.
	Lease  time.Duration    // The remaining time of the node lease.
	Clock  *time.Duration   // How far the node's clock is ahead of the observing node's clock, or nil if unknown.
	Absent *Absence         // Nil unless the node is out of service.
	Report pgcluster.Report // The node's last report, however old.
	Feeds  []string         // Logical slots that would be lost with this node.
}

// Absence describes why a node is out of service: maintenance, a fence or, if Maintenance and Fenced are both false, a reclone.
type Absence struct {
	What        Fact   // The description of the absence.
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

// checkNode reports a node that is out of service, unreachable or unhealthy.
func (ck *checker) checkNode(n Node) {
	if a := n.Absent; a != nil {
		if a.Fenced {
			ck.add(CodeFenced, finding.SeverityWarning, n.ID, a.What.String(), "once the node may serve again, run "+a.Ends)
		} else {
			ck.add(CodeAbsent, finding.SeverityNotice, n.ID, a.What.String(), "no action is needed: the node returns to service automatically; or run "+a.Ends)
		}
	}
	switch {
	case n.inMaintenance():
	case !n.Seen():
		problem := "the node has been unreachable since the reporting xpd started"
		if n.Age >= 0 {
			problem = "the node has been unreachable for " + Lasted(n.Age)
		}
		ck.add(CodeNode, finding.SeverityWarning, n.ID, problem,
			ck.startRemedy([]pgcluster.NodeID{n.ID}, "")+"; if the node will never return, run pgctl node replace "+string(n.ID)+" NAME=HOST")
	case !n.Well && n.Absent == nil:
		problem := "the node's state is " + n.State
		if cause := cmp.Or(n.Report.Order.Error, n.Report.LastError); cause != "" {
			problem += ": " + cause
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
		return "free disk space on the node; " + ck.restartRemedy()
	case n.isDown():
		return "read pg/log/postgres.log on the node; " + ck.restartRemedy()
	case n.State == string(pgcluster.ProcessForeign):
		return "no action is needed on this node: xpd adopts its PostgreSQL once xpd runs on every host"
	case n.State == StateCutOff && ck.Open && ck.Obstacle == nil:
		return fmt.Sprintf("fix the network between %[1]s and %[2]s; if the network works, read pg/log/postgres.log on %[1]s", n.ID, ck.Primary)
	case ck.Pause != nil:
		return "if the finding persists, run pgctl resume, because xpd does not repair nodes during a pause"
	}
	return "wait: xpd repairs the node automatically if it can; if the finding persists, read the node's xpd log"
}

// restartRemedy says how a stopped PostgreSQL starts again.
func (ck *checker) restartRemedy() string {
	if ck.Pause != nil {
		return "run pgctl resume, because xpd does not restart PostgreSQL during a pause"
	}
	return "xpd restarts PostgreSQL automatically"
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
	ck.checkReportedLists(n)
	ck.reportSlotCosts(r)
	ck.findings = append(ck.findings, finding.ReadReport(r)...)
	if r.UnusedTLS != "" {
		ck.add(CodeTLS, finding.SeverityWarning, n.ID, "the node rejected the files in its TLS directory, and still uses the previous files: "+r.UnusedTLS,
			"copy the correct files to the TLS directory; xpd loads them within seconds, without a restart")
	}
}

// checkReportedLists adds a warning for each non-empty list of problems in the node's report.
func (ck *checker) checkReportedLists(n Node) {
	r := n.Report
	restart := "run pgctl restart " + string(r.Node)
	for _, l := range []struct {
		code    finding.Code
		items   []string
		problem string
		remedy  string
	}{
		{CodePending, r.Pending, "these settings are pending a restart", restart + ", or pgctl restart --all"},
		{
			CodeRefused, r.Refused, "PostgreSQL rejected these settings and runs without them",
			"correct a setting with pgctl settings set NAME=VALUE, or reset it with NAME=; " +
				"if pgctl settings does not list the setting, correct --pg-setting of the node's xpd",
		},
		{
			CodeOverridden, r.Overrides, "xpd reverted manual changes to settings or roles that it manages",
			"find out who made the changes; use pgctl settings set for the settings that may be changed",
		},
		{
			CodeWeak, r.Weak, "commits of these roles or databases do not wait for a standby, and may be lost",
			"unless this is intended, run ALTER ROLE or ALTER DATABASE … RESET synchronous_commit",
		},
		{
			CodeLogicalSlot, n.Feeds, "these logical slots would be lost if this node failed",
			ck.logicalSlotRemedy(r) + ", or be ready to recreate the slots after a failover; drop slots that have no consumer",
		},
		{
			CodeCrowd, r.Crowd, "all connections are in use, so PostgreSQL rejects new application connections",
			"end sessions that were left open, or reduce the applications' pool sizes; " +
				"to allow more connections, run pgctl settings set max_connections=NUMBER, then pgctl restart",
		},
		{
			CodeCollation, r.Collations, "the collation version has changed, and indexes on text may miss rows in these databases",
			"once all hosts have the same system libraries, run in each of these databases on the primary: REINDEX DATABASE CONCURRENTLY name; " +
				"ALTER DATABASE name REFRESH COLLATION VERSION, or ALTER COLLATION name REFRESH VERSION",
		},
		{
			CodeUnready, r.Unready, "a failover or switchover would fail on this node",
			"fix the listed problems in the node's PostgreSQL; xpd checks again every few seconds",
		},
		{
			CodeUnlogged, r.Unlogged, "a failover, a switchover or a crash empties these unlogged tables",
			"to keep the rows, run ALTER TABLE name SET LOGGED; if the rows may be lost, run COMMENT ON TABLE name IS 'xpd:disposable'",
		},
		{CodeUncopied, r.UncopiedSlots, "the standby needs a restart to copy these logical slots from the primary", restart},
	} {
		if len(l.items) > 0 {
			ck.add(l.code, finding.SeverityWarning, r.Node, l.problem+": "+words.ShortList(l.items), l.remedy)
		}
	}
}

// checkReplication reports a missing lease and replication lag.
func (ck *checker) checkReplication(n Node) {
	if n.Data && n.Lease <= 0 && ck.Open {
		ck.add(CodeLease, finding.SeverityWarning, n.ID, "the node has no node lease, so its readiness check fails and its reads wait",
			"check that the node can reach the Raft leader; a node that has just started gets a lease automatically")
	}
	if n.Gap > int64(ck.Bounds.Gap) && n.State != StateDelayed { //nolint:gosec // The threshold is only a few megabytes.
		ck.add(CodeBehind, finding.SeverityWarning, n.ID,
			fmt.Sprintf("the standby is %d MB of WAL behind: too far to be a synchronous standby, and its replication slot retains that WAL on the primary", n.Gap>>20),
			"check whether the replication lag in pgctl status -w decreases; if not, check the network and the node's disk")
	}
	if n.Lag > maxReplayLag {
		ck.add(CodeReplay, finding.SeverityWarning, n.ID,
			"the standby's replay lag is "+Tenths(n.Lag).String()+": reads on the standby are stale, and a promotion takes longer",
			"end long queries on the standby, or check its disk and CPU load")
	}
}

// checkStalls reports stalled connections, a stalled or failing disk, and a failing WAL archiver.
func (ck *checker) checkStalls(r pgcluster.Report) {
	if r.ConnectStalled >= ck.Bounds.Refused {
		ck.add(CodeNoConnection, finding.SeverityCritical, r.Node, NoConnections{r.Node, r.ConnectStalled}.String(),
			"read PostgreSQL's log on the node; if a signal has stopped the postmaster, resume it with kill -CONT")
	}
	const diskRemedy = "check the host's disk and its kernel log"
	if r.WriteStalled >= ck.Bounds.Hung {
		ck.add(CodeNoWAL, finding.SeverityCritical, r.Node, StalledWAL{r.Node, r.WriteStalled}.String(), diskRemedy)
	}
	if r.DataStalled >= ck.Bounds.Hung {
		ck.add(CodeNoWAL, finding.SeverityCritical, r.Node, StalledData{r.Node, r.DataStalled}.String(), diskRemedy)
	}
	if r.WriteRefused != nil && r.WriteRefused.Disk && !r.WriteRefused.Guarded {
		ck.add(CodeNoWAL, finding.SeverityCritical, r.Node, "the node's disk rejects writes: "+r.WriteRefused.Error,
			"free disk space on the node; if the disk is not full, check the host's kernel log")
	}
	// Waiting WAL files are normal unless the archiver fails.
	if a := r.Archive; a != nil && a.Failed != "" {
		ck.add(CodeArchive, finding.SeverityWarning, r.Node,
			fmt.Sprintf("WAL archiving is failing at file %s: nothing has been archived for %s, and %s",
				a.Failed, a.For, describeWaitingFiles(a.Waiting)),
			"read the output of archive_command in PostgreSQL's log on the node; until archiving works, a backup cannot be recovered past that file, and pg_wal grows")
	}
}

// describeWaitingFiles describes the number of WAL files that wait for the archiver.
func describeWaitingFiles(n int) string {
	if n == 1 {
		return "1 file is waiting"
	}
	return fmt.Sprintf("%d files are waiting", n)
}

// checkDisks reports low disk space, once per filesystem.
func (ck *checker) checkDisks(r pgcluster.Report) {
	var reported []pgcluster.Disk
	for _, d := range r.Disks {
		sameFilesystem := func(o pgcluster.Disk) bool { return o.Free == d.Free && o.Total == d.Total }
		free := float64(d.Free) / float64(max(d.Total, 1)) * 100
		fullWithin := func(t time.Duration) bool { return free < diskFreeWatched && d.FullIn > 0 && d.FullIn <= t }
		hasEnoughSpace := free >= diskFreeWarning && !fullWithin(timeToFullWarning)
		if d.Total == 0 || hasEnoughSpace || slices.ContainsFunc(reported, sameFilesystem) {
			continue
		}
		reported = append(reported, d)
		sev := finding.SeverityWarning
		if free < diskFreeCritical || fullWithin(timeToFullCritical) {
			sev = finding.SeverityCritical
		}
		remedy := "enlarge the filesystem, or delete files that do not belong to PostgreSQL; never delete files in pg_wal"
		if len(r.SetAside) > 0 {
			remedy += "; you can delete the saved diverged WAL if nobody needs it"
		}
		problem := fmt.Sprintf("%.1f %% of %s (%s) is free: %d of %d MB%s", free, d.Path, d.Use, d.Free>>20, d.Total>>20, describeTimeToFull(d))
		ck.add(CodeDisk, sev, r.Node, problem, remedy)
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
		_, id, managed := pgcluster.ParseSlotName(s.Slot) // A managed slot is one that xpd has created for the standby id.
		problem := fmt.Sprintf("replication slot %s retains %d MB of WAL", s.Slot, s.Bytes>>20)
		var remedy string
		switch {
		case managed && s.Lost:
			continue // xpd recreates the slot, and its node catches up or is cloned.
		case managed:
			remedy = fmt.Sprintf("bring back %[1]s, or remove it with pgctl node remove %[1]s; "+
				"beyond max_slot_wal_keep_size, the WAL is released, and %[1]s must catch up from a backup repository or be cloned", id)
		case s.Lost:
			problem = fmt.Sprintf("replication slot %s has lost the WAL that it retained, so its consumer cannot continue", s.Slot)
			remedy = fmt.Sprintf("restart the consumer with a new slot, and drop this slot: SELECT pg_drop_replication_slot('%s')", s.Slot)
		default:
			remedy = fmt.Sprintf("start the slot's consumer; if the slot has no consumer, drop it: SELECT pg_drop_replication_slot('%s')", s.Slot)
		}
		for _, use := range []string{"wal", "data"} {
			if i := slices.IndexFunc(r.Disks, func(d pgcluster.Disk) bool { return d.Use == use }); i >= 0 && !s.Lost {
				problem += fmt.Sprintf("; %d MB are free%s", r.Disks[i].Free>>20, describeTimeToFull(r.Disks[i]))
				break
			}
		}
		ck.add(CodeSlotWAL, finding.SeverityWarning, r.Node, problem, remedy)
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
	origin := "that was never acknowledged"
	if ck.Site != nil {
		origin = "that can hold acknowledged writes if a site was promoted"
	} else if ck.WasForced {
		origin = "that can hold acknowledged writes from before a forced failover"
	}
	ck.add(CodeSetAside, finding.SeverityNotice, r.Node,
		fmt.Sprintf("the node has saved %d MB of diverged WAL %s, most recently at %s", (size+1<<20-1)>>20, origin, Time(last.At)),
		"if somebody reports missing data, inspect the WAL with pg_waldump; then delete "+last.Path)
}

// Remarks are notable facts about a node that are not necessarily problems.
type Remarks struct {
	Absence Fact // Nil unless the node is out of service.
	Leaving bool // True if the node is being removed from the cluster.
	Spare   bool // True if the node is not needed in the sync set because it is in the primary's zone.
	Zone    string
	Delay   time.Duration // The configured replay delay of a delayed standby, or 0.
}

// Notes returns one line for each remark in m, and for each error or shutdown in the node's status report r.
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
		out = append(out, "will be removed once no commit waits for this node")
	}
	if m.Delay > 0 {
		out = append(out, fmt.Sprintf("has a configured replay delay of %s; the lag shown is in addition to that delay", Lasted(m.Delay)))
	}
	if m.Spare {
		out = append(out, fmt.Sprintf("streams asynchronously: the node is in the primary's zone %s, and enough standbys are in other zones", m.Zone))
	}
	return out
}
