package main

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// dropLeaving immediately removes the members that are leaving, which the failover rules do over time.
func dropLeaving(s *failover.State) {
	s.Members = slices.DeleteFunc(slices.Clone(s.Members), func(m pgcluster.Member) bool { return m.Leaving })
}

// losePrimaryAndStandby makes n1 and n3 unreachable, which blocks an automatic failover. A forced failover promotes n2.
func losePrimaryAndStandby(n *node) {
	n.reportLineage()
	n.markUnreachable("n1", time.Minute)
	n.markUnreachable("n3", time.Minute)
	n.editReport("n2", func(r *pgcluster.Report) { r.Receiver.Streaming = false })
	n.advanceOperation = scriptOperation("failover", "n2", failover.PhasePromote, failover.PhaseBarrier)
}

// applySettings returns a change after which n1 and n2 apply the cluster's settings, and n3 is unreachable. If restart
// is not empty, it names a setting that is pending a restart on n1.
func applySettings(restart string) func(*node) {
	return func(n *node) {
		n.markUnreachable("n3", time.Minute)
		n.onRead = func(s *failover.State) {
			reports := maps.Clone(n.view.Reports)
			for id, o := range reports {
				o.Report.Config = s.Settings.Version
				if id == "n1" && restart != "" {
					o.Report.Pending = []string{restart}
				}
				reports[id] = o
			}
			n.view.Reports = reports
		}
	}
}

// rejectSetting is like applySettings, but PostgreSQL on n1 and n2 rejects a value.
func rejectSetting(n *node) {
	applySettings("")(n)
	for _, id := range []pgcluster.NodeID{"n1", "n2"} {
		n.editReport(id, func(r *pgcluster.Report) { r.Refused = []string{"log_statement=dll: invalid value for parameter"} })
	}
}

// rejectOnUnreachableNode is like applySettings, but the last report of the unreachable n3 rejects an earlier value.
func rejectOnUnreachableNode(n *node) {
	applySettings("")(n)
	n.editReport("n3", func(r *pgcluster.Report) { r.Refused = []string{"log_statement=dll: invalid value for parameter"} })
}

// growToFiveNodes extends the cluster to five nodes, with one synchronous standby per commit.
func growToFiveNodes(n *node) {
	n.state.Settings.K = 1
	for _, id := range []pgcluster.NodeID{"n4", "n5"} {
		n.state.Members = append(n.state.Members, pgcluster.Member{ID: id, Host: "127.0.0.1", HTTPPort: 1, RaftPort: 2, PGPort: 3})
	}
}

// assignZones puts the primary in zone a, and n2 and n3 in zone b. Once n4 is added, n4 streams from the primary
// immediately. Members that are leaving are removed.
func assignZones(n *node) {
	n.state.Settings.K = 1
	for i, zone := range []string{"a", "b", "b"} {
		n.state.Members[i].Zone = zone
	}
	n.onRead = func(s *failover.State) {
		dropLeaving(s)
		if _, added := s.Member("n4"); !added {
			return
		}
		reports := maps.Clone(n.view.Reports)
		up, like := reports["n1"], reports["n2"]
		if _, streams := up.Report.Sender("n4"); !streams {
			sender := up.Report.Senders[0]
			sender.Node = "n4"
			up.Report.Senders = append(slices.Clone(up.Report.Senders), sender)
		}
		like.Report.Node = "n4"
		reports["n1"], reports["n4"] = up, like
		n.view.Reports = reports
	}
}

func TestChanges(t *testing.T) {
	t.Parallel()
	goldens := newGoldenSet(t, "change")
	const n4 = "n4=127.0.0.7:1:2:3"
	tests := map[string]struct {
		args   []string
		in     string
		change func(*node)
		code   int
	}{
		"node_add":                 {args: []string{"node", "add", n4 + "/zone=b", "--no-wait", "--reason", "more room"}},
		"node_add_witness":         {args: []string{"node", "add", n4 + "/witness", "-y"}},
		"node_add_spare":           {args: []string{"node", "add", n4 + "/zone=a"}, change: assignZones},
		"node_replace_by_a_spare":  {args: []string{"node", "replace", "n3", n4 + "/zone=a", "-y"}, change: assignZones},
		"node_add_taken":           {args: []string{"node", "add", "n3=127.0.0.7:1:2:3"}, code: exitcode.Failed},
		"node_add_syntax":          {args: []string{"node", "add", "n4"}, code: exitcode.Failed},
		"node_add_never_there":     {args: []string{"node", "add", n4, "--timeout", "3s"}, code: exitcode.Failed},
		"node_remove":              {args: []string{"node", "remove", "n3"}, in: "y\n", change: func(n *node) { n.onRead = dropLeaving }},
		"node_remove_no_wait":      {args: []string{"node", "remove", "n3", "-y", "--no-wait"}},
		"node_remove_declined":     {args: []string{"node", "remove", "n3"}, in: "\n", code: exitcode.Failed},
		"node_remove_primary":      {args: []string{"node", "remove", "n1", "-y"}, code: exitcode.Failed},
		"node_remove_stays":        {args: []string{"node", "remove", "n3", "-y", "--timeout", "3s"}, code: exitcode.Failed},
		"node_replace_primary":     {args: []string{"node", "replace", "n1", n4, "-y"}, code: exitcode.Failed},
		"node_replace_unknown":     {args: []string{"node", "replace", "n9", n4, "-y"}, code: exitcode.Failed},
		"node_replace_one_witness": {args: []string{"node", "replace", "n3", n4 + "/witness", "-y"}, code: exitcode.Failed},
		"node_replace_declined":    {args: []string{"node", "replace", "n3", n4}, in: "no\n", code: exitcode.Failed},
		"node_set":                 {args: []string{"node", "set", "n3", "zone=b", "priority=2", "nofailover"}},
		"node_set_back":            {args: []string{"node", "set", "n3", "zone=", "nosync=false", "--yes"}},
		"node_set_bad":             {args: []string{"node", "set", "n3", "colour=red"}, code: exitcode.Failed},
		"settings":                 {args: []string{"settings"}},
		"settings_set":             {args: []string{"settings", "set", "--k", "1", "work_mem=64MB", "shared_buffers=4GB"}, change: applySettings("shared_buffers")},
		"settings_set_no_wait":     {args: []string{"settings", "set", "work_mem=64MB", "--no-wait"}},
		"settings_set_refused":     {args: []string{"settings", "set", "log_statement=dll"}, change: rejectSetting, code: exitcode.Failed},
		"settings_set_mended":      {args: []string{"settings", "set", "log_statement=ddl"}, change: rejectOnUnreachableNode},
		"settings_set_default":     {args: []string{"settings", "set", "--k", "0", "--no-wait"}, change: growToFiveNodes},
		"settings_set_k_never":     {args: []string{"settings", "set", "--k", "2", "--timeout", "3s"}, code: exitcode.Failed},
		"settings_set_overtaken": {args: []string{"settings", "set", "--k", "2"}, code: exitcode.Failed, change: func(n *node) {
			n.onRead = func(s *failover.State) {
				if s.Settings.K == 2 {
					s.Settings.K = 1
				}
			}
		}},
		"settings_set_never":     {args: []string{"settings", "set", "work_mem=64MB", "--timeout", "3s"}, code: exitcode.Failed},
		"settings_set_fewer":     {args: []string{"settings", "set", "--k", "1"}, in: "n\n", change: func(n *node) { n.state.Settings.K = 2 }, code: exitcode.Failed},
		"settings_set_back":      {args: []string{"settings", "set", "work_mem="}, change: func(n *node) { applySettings("")(n); n.state.Settings.Postgres = map[string]string{"work_mem": "64MB"} }},
		"settings_set_available": {args: []string{"settings", "set", "--mode", "available"}, in: "yes\n"},
		"settings_set_declined":  {args: []string{"settings", "set", "--mode", "available"}, in: "n\n", code: exitcode.Failed},
		"settings_set_nothing":   {args: []string{"settings", "set"}, code: exitcode.Failed},
		"settings_set_syntax":    {args: []string{"settings", "set", "work_mem"}, code: exitcode.Failed},
		"settings_set_owned":     {args: []string{"settings", "set", "fsync=off"}, code: exitcode.Failed},
		"pause":                  {args: []string{"pause", "--for", "30m", "--reason", "kernel update"}, in: "y\n"},
		"pause_declined":         {args: []string{"pause"}, in: "n\n", code: exitcode.Failed},
		"pause_too_short":        {args: []string{"pause", "--for", "10ms", "-y"}, code: exitcode.Failed},
		"resume": {args: []string{"resume", "-y"}, change: func(n *node) {
			n.state.Paused = &failover.Pause{Until: wallTime.Add(1), Reason: "test"}
		}},
		"restart_declined":        {args: []string{"restart", "n2"}, in: "n\n", code: exitcode.Failed},
		"restart_unknown":         {args: []string{"restart", "n9", "-y"}, code: exitcode.Failed},
		"restart_of_what":         {args: []string{"restart"}, code: exitcode.Failed},
		"failover_needs_the_flag": {args: []string{"failover"}, code: exitcode.Failed},
		"failover_not_needed":     {args: []string{"failover", "--accept-data-loss"}, in: "n1\n", code: exitcode.Failed},
		"failover_wrong_name":     {args: []string{"failover", "--accept-data-loss"}, in: "y\n", code: exitcode.Failed},
		"failover":                {args: []string{"failover", "--accept-data-loss", "--to", "n2", "--reason", "n1 and n3 burnt"}, in: "n1\n", change: losePrimaryAndStandby},
		"restart_all": {args: []string{"restart", "--all", "-y"}, change: func(n *node) {
			n.advanceOperation = func(s *failover.State) { // The operation ends after the standbys have restarted.
				began := s.Op.Began
				steps := append(slices.Clip(s.Op.Steps),
					failover.PhaseTime{Phase: "restart", Epoch: s.Op.Epoch, Node: "n2", At: began.Add(2 * time.Millisecond)},
					failover.PhaseTime{Phase: "restart", Epoch: s.Op.Epoch, Node: "n3", At: began.Add(900 * time.Millisecond)})
				s.History = append(s.History, failover.Event{
					At: began.Add(2 * time.Second), Epoch: 4, Kind: "restart", Node: "n1", Reason: s.Op.Reason, Took: 2 * time.Second, Steps: steps,
				})
				s.Op = nil
			}
		}},
		"resume_not_paused": {args: []string{"resume"}, code: exitcode.Failed},
	}
	for name, tt := range tests {
		goldens.registerCase(tt.code)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newHealthyNode(t)
			n.state.Epochs = []failover.Epoch{{Epoch: 4, Node: "n1", Timeline: 3}}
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

// The command node replace adds the new node, waits for that node, and then removes the old node.
func TestNodeReplace(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	n.state.Members[2].Witness = true
	n.onRead = dropLeaving
	got := pgctl(t.Context(), serveNode(t, n), nil, "node", "replace", "n3", "n4=127.0.0.7:1:2:3/witness", "-y", "--json")
	var removed client.ClusterMember
	if err := json.Unmarshal([]byte(got.out), &removed); err != nil || got.code != exitcode.OK || removed.ID != "n3" {
		t.Fatalf("exit code %d, %v, stdout %s, stderr %s", got.code, err, got.out, got.err)
	}
	var kinds []string
	for _, e := range n.state.History {
		kinds = append(kinds, e.Kind+" "+string(e.Node)+" "+e.Reason)
	}
	if want := []string{"added n4 requested (by dba)", "leaving n3 requested (by dba)"}; !slices.Equal(kinds, want) {
		t.Errorf("history = %q, want %q", kinds, want)
	}
}

func TestSettings_json(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	applySettings("")(n)
	got := pgctl(t.Context(), serveNode(t, n), nil, "settings", "set", "work_mem=64MB", "--json")
	var s client.ClusterSettings
	if err := json.Unmarshal([]byte(got.out), &s); err != nil || s.Postgres["work_mem"] != "64MB" || s.Mode != failover.ModeProtect {
		t.Errorf("%v: %s", err, got.out)
	}
}
