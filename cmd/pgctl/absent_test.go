package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// updateSyncSet immediately does what the failover rules do over time: it removes n3 from the sync set while n3 is
// marked as absent, and adds n3 otherwise.
func updateSyncSet(s *failover.State) {
	s.Sync.Durable.Members = []pgcluster.NodeID{"n2", "n3"}
	if _, absent := s.Absent["n3"]; absent {
		s.Sync.Durable.Members = s.Sync.Durable.Members[:1]
	}
}

// markOrderDone returns an edit that makes a report show a completed order of the given kind.
func markOrderDone(kind pgcluster.OrderKind) func(*pgcluster.Report) {
	return func(r *pgcluster.Report) {
		r.Order = pgcluster.OrderStatus{Kind: kind, Stamp: pgcluster.Stamp{Epoch: 4}, Done: true, Step: "done"}
	}
}

// markAbsent returns a change that marks a node as absent since half an hour ago.
func markAbsent(id pgcluster.NodeID, kind failover.AbsenceKind) func(*node) {
	return func(n *node) {
		a := failover.Absence{Kind: kind, ID: 7, Since: wallTime.Add(-30 * time.Minute), Reason: "kernel update (by ann)"}
		if kind == failover.AbsenceMaintenance {
			a.Until = wallTime.Add(time.Hour)
		}
		n.state.Absent = map[pgcluster.NodeID]failover.Absence{id: a}
		updateSyncSet(&n.state)
	}
}

// addDiskUsage adds the data sizes of n1 and n3 to their reports, along with n3's disk and its saved diverged WAL.
func addDiskUsage(n *node) {
	n.editReport("n1", func(r *pgcluster.Report) { r.DataBytes = 40 << 30 })
	n.editReport("n3", func(r *pgcluster.Report) {
		r.DataBytes = 39 << 30
		r.Disks = []pgcluster.Disk{{Use: "data", Path: "/var/lib/xpd", Free: 60 << 30, Total: 100 << 30}}
		r.SetAside = []pgcluster.SetAside{{At: wallTime.Add(-time.Hour), Bytes: 16 << 20, Path: "/var/lib/xpd/pg/diverged/3-16_0-20261121T021415Z-1"}}
	})
}

func TestAbsences(t *testing.T) {
	t.Parallel()
	goldens := newGoldenSet(t, "absent")
	maintained := func(n *node) {
		markAbsent("n3", failover.AbsenceMaintenance)(n)
		n.editReport("n3", func(r *pgcluster.Report) { r.Process, r.Receiver.Streaming = pgcluster.ProcessStopped, false })
		n.editReport("n1", func(r *pgcluster.Report) { r.Senders = r.Senders[:1] })
	}
	fenced := func(n *node) {
		markAbsent("n1", failover.AbsenceFence)(n)
		n.editReport("n1", func(r *pgcluster.Report) { r.Process, r.Senders = pgcluster.ProcessStopped, nil })
		for _, id := range []pgcluster.NodeID{"n2", "n3"} {
			n.editReport(id, func(r *pgcluster.Report) { r.Receiver.Streaming = false })
		}
	}
	resting := func(n *node) { n.onRead = updateSyncSet; n.editReport("n3", markOrderDone(pgcluster.OrderRest)) }
	for name, tt := range map[string]struct {
		args   []string
		in     string
		change func(*node)
		code   int
	}{
		"maintenance":          {args: []string{"maintenance", "n3", "--for", "2h", "--reason", "kernel update"}, in: "y\n", change: resting},
		"maintenance_no_wait":  {args: []string{"maintenance", "n3", "--for", "2h", "-y", "--no-wait"}},
		"maintenance_declined": {args: []string{"maintenance", "n3", "--for", "2h"}, in: "n\n", code: exitcode.Failed},
		"maintenance_primary":  {args: []string{"maintenance", "n1", "--for", "2h", "-y"}, code: exitcode.Failed},
		"maintenance_how_long": {args: []string{"maintenance", "n3"}, code: exitcode.Failed},
		"maintenance_needed": {
			args: []string{"maintenance", "n3", "--for", "2h", "-y"}, code: exitcode.Failed,
			change: func(n *node) { n.editReport("n1", func(r *pgcluster.Report) { r.Senders = r.Senders[1:] }) },
		},
		"maintenance_stays": {args: []string{"maintenance", "n3", "--for", "2h", "-y", "--timeout", "3s"}, code: exitcode.Failed},
		"maintenance_end": {args: []string{"maintenance", "n3", "--end"}, change: func(n *node) {
			markAbsent("n3", failover.AbsenceMaintenance)(n)
			n.onRead = updateSyncSet
		}},
		"maintenance_end_what":   {args: []string{"maintenance", "n3", "--end"}, code: exitcode.Failed},
		"maintenance_status":     {args: []string{"status"}, change: maintained, code: exitcode.Degraded},
		"maintenance_why":        {args: []string{"why"}, change: maintained, code: exitcode.Degraded},
		"maintenance_switchover": {args: []string{"switchover", "--to", "n3", "-y"}, change: maintained, code: exitcode.Failed},
		"maintenance_blocked": {args: []string{"why"}, code: exitcode.NoWrites, change: func(n *node) {
			maintained(n)
			n.markUnreachable("n2", time.Minute)
			n.editReport("n1", func(r *pgcluster.Report) { r.Senders = nil })
			n.self, n.leader = "n1", "n1"
		}},
		"fence": {args: []string{"fence", "n3", "--reason", "bad blocks"}, in: "y\n", change: func(n *node) {
			n.onRead = updateSyncSet
			n.editReport("n3", func(r *pgcluster.Report) { r.Process, r.Receiver.Streaming = pgcluster.ProcessStopped, false })
		}},
		"fence_primary": {args: []string{"fence", "n1", "--reason", "bad blocks"}, in: "n1\n", change: func(n *node) {
			n.editReport("n1", func(r *pgcluster.Report) { r.Process = pgcluster.ProcessStopped })
		}},
		"fence_primary_declined":  {args: []string{"fence", "n1"}, in: "y\n", code: exitcode.Failed},
		"fence_status":            {args: []string{"status"}, change: fenced, code: exitcode.NoWrites},
		"fence_why":               {args: []string{"why"}, change: fenced, code: exitcode.NoWrites},
		"unfence":                 {args: []string{"unfence", "n3", "-y"}, change: func(n *node) { markAbsent("n3", failover.AbsenceFence)(n); n.onRead = updateSyncSet }},
		"unfence_what":            {args: []string{"unfence", "n3"}, code: exitcode.Failed},
		"reclone_dry_run":         {args: []string{"reclone", "n3", "--dry-run"}, change: addDiskUsage},
		"reclone_dry_run_discard": {args: []string{"reclone", "n3", "--dry-run", "--discard"}, change: addDiskUsage},
		"reclone_dry_run_refused": {args: []string{"reclone", "n1", "--dry-run"}, code: exitcode.Failed},
		"reclone_dry_run_alone":   {args: []string{"reclone", "n3", "--dry-run"}, change: func(n *node) { n.leader = "" }, code: exitcode.Unknown},
		"reclone":                 {args: []string{"reclone", "n3"}, in: "y\n", change: endRecloneAtOnce("recloned from n1: requested")},
		"reclone_interrupted":     {args: []string{"reclone", "n3", "-y"}, change: endRecloneAtOnce("cancelled: wrong node"), code: exitcode.Failed},
		"reclone_no_room": {args: []string{"reclone", "n3", "-y"}, code: exitcode.Failed, change: func(n *node) {
			addDiskUsage(n)
			n.editReport("n3", func(r *pgcluster.Report) { r.Disks[0].Free = 5 << 30 })
		}},
		"reclone_declined": {args: []string{"reclone", "n3"}, in: "\n", code: exitcode.Failed, change: addDiskUsage},
		"reclone_no_wait":  {args: []string{"reclone", "n3", "-y", "--no-wait"}},
		"reclone_cancel": {args: []string{"reclone", "n3", "--cancel"}, change: func(n *node) {
			markAbsent("n3", failover.AbsenceReclone)(n)
			n.onRead = func(s *failover.State) { // The node confirms the cancellation immediately.
				if s.Absent["n3"].Cancelled {
					s.Absent = nil
				}
				updateSyncSet(s)
			}
		}},
	} {
		goldens.registerCase(tt.code)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNodeWithLineage(t)
			if tt.change != nil {
				tt.change(n)
			}
			got := pgctl(t.Context(), serveNode(t, n), strings.NewReader(tt.in), tt.args...)
			if got.code != tt.code {
				t.Errorf("exit code = %d, want %d", got.code, tt.code)
			}
			goldens.checkCase(t, name, got, tt.args...)
		})
	}
}

func TestAudit(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	url := serveNode(t, n)
	if got := pgctl(t.Context(), url, nil, "audit"); got.code != exitcode.OK || got.out != "the audit log is empty\n" {
		t.Errorf("%+v", got)
	}
	n.state.Audit = []failover.AuditEntry{
		{At: wallTime, Asker: failover.Asker{Operator: "ann", From: "10.0.0.7", Name: "dba_ann"}, Epoch: 4, Action: "switchover to n2", Reason: "kernel update on n1", Op: 12},
		{
			At: wallTime.Add(time.Minute), Asker: failover.Asker{Operator: "bob"}, Epoch: 5, Action: `settings k=1 work_mem="64MB" log_statement="ddl"`,
			Reason: "the report that is made every night sorts far more than it did when we had fewer customers",
		},
		{At: wallTime.Add(time.Hour), Epoch: 5, Action: "fence n1", Refused: "n1 is fenced already: pgctl unfence n1 ends that"},
	}
	checkGolden(t, "audit.txt", pgctl(t.Context(), url, nil, "audit").transcript("audit"))
	var entries []failover.AuditEntry
	got := pgctl(t.Context(), url, nil, "audit", "-n", "2", "--json")
	if err := json.Unmarshal([]byte(got.out), &entries); err != nil || len(entries) != 2 || entries[1].Refused == "" {
		t.Errorf("%v: %s", err, got.out)
	}
}

// endRecloneAtOnce makes the reclone of n3 end for the given reason as soon as the reclone is requested.
func endRecloneAtOnce(reason string) func(*node) {
	return func(n *node) {
		addDiskUsage(n)
		n.onRead = func(s *failover.State) {
			if s.Absent["n3"].Kind == failover.AbsenceReclone {
				s.Absent = nil
				s.History = append(s.History, failover.Event{At: wallTime.Add(time.Minute), Epoch: 4, Kind: "reclone ended", Node: "n3", Reason: reason})
			}
		}
	}
}
