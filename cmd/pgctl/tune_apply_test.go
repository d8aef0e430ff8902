package main

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// addTrialHistory makes every node support trials of settings, and adds a confirmed trial and a reverted trial to the
// history.
func addTrialHistory(nodes map[pgcluster.NodeID]*node) {
	buffers := &failover.TrialRecord{ID: 7, Set: map[string]string{"shared_buffers": "2GB"}}
	memory := &failover.TrialRecord{ID: 9, Set: map[string]string{"work_mem": "1GB"}, Was: map[string]string{"work_mem": "8MB"}}
	for _, n := range nodes {
		for id := range n.view.Reports {
			n.editReport(id, func(r *pgcluster.Report) { r.Tries = true })
		}
		n.state.History = append(
			n.state.History,
			failover.Event{
				At: wallTime, Epoch: 4, Kind: string(failover.KindRestart), Node: "n1",
				Steps: []failover.PhaseTime{{Phase: failover.PhaseStop, At: wallTime.Add(-240 * time.Millisecond)}, {Phase: failover.PhaseOpen, At: wallTime}},
			},
			failover.Event{At: wallTime, Epoch: 4, Kind: failover.EventTrial, Node: "n2", Trial: buffers, Reason: buffers.Changes() + ": asked for (by ann)"},
			failover.Event{At: wallTime.Add(time.Minute), Epoch: 4, Kind: failover.EventConfirmed, Node: "n2", Trial: buffers, Reason: "asked for (by ann)"},
			failover.Event{At: wallTime.Add(time.Hour), Epoch: 4, Kind: failover.EventTrial, Node: "n2", Trial: memory, Reason: memory.Changes() + ": asked for (by bob)"},
			failover.Event{At: wallTime.Add(time.Hour + time.Minute), Epoch: 4, Kind: failover.EventTakenBack, Node: "n2", Trial: memory, Reason: "n2 does not stream any more"},
		)
	}
}

func addTrialsAndUnloggedTable(nodes map[pgcluster.NodeID]*node) {
	addTrialHistory(nodes)
	for _, n := range nodes {
		n.editReport(n.state.Primary.Node, func(r *pgcluster.Report) { r.Unlogged = []string{"cart (database shop)"} })
	}
}

func TestTuneApply(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		args   []string
		in     string
		change func(map[pgcluster.NodeID]*node)
		code   int
	}{
		"steps":     {args: []string{"tune", "apply", "--dry-run"}, change: addTrialHistory},
		"unlogged":  {args: []string{"tune", "apply", "--dry-run", "shared_buffers"}, change: addTrialsAndUnloggedTable},
		"lower":     {args: []string{"tune", "apply", "--dry-run", "max_connections=50", "work_mem"}, change: addTrialHistory},
		"older_xpd": {args: []string{"tune", "apply", "-y", "work_mem"}, code: exitcode.Failed},
		"declined":  {args: []string{"tune", "apply", "work_mem"}, in: "n\n", change: addTrialHistory, code: exitcode.Failed},
		"unknown":   {args: []string{"tune", "apply", "port"}, change: addTrialHistory, code: exitcode.Failed},
		"owned":     {args: []string{"tune", "apply", "fsync=off"}, change: addTrialHistory, code: exitcode.Failed},
		"history":   {args: []string{"tune", "history"}, change: addTrialHistory},
		"undo":      {args: []string{"tune", "undo"}, in: "\n", change: addTrialHistory, code: exitcode.Failed},
		"undo_what": {args: []string{"tune", "undo"}, code: exitcode.Failed},
		"confirm":   {args: []string{"tune", "confirm"}, change: addTrialHistory, code: exitcode.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := pgctl(t.Context(), serveCluster(t, tt.change), strings.NewReader(tt.in), tt.args...)
			if got.code != tt.code {
				t.Errorf("exit code %d, want %d", got.code, tt.code)
			}
			checkGolden(t, "tune_apply_"+name+".txt", got.transcript(tt.args...))
		})
	}
}
