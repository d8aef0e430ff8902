package main

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/activity"
)

// readActivity returns the activity of a healthy node under normal load, modified by editActivity if that hook is set.
func (n *node) readActivity(context.Context) (activity.Node, error) {
	a := activity.Node{
		Node: n.self, Busy: 0.21, Pool: pgcluster.PoolUse{Size: 16, InUse: 2}, Postgres: &activity.Server{Connections: 31, Allowed: 190},
		Requests: activity.Requests{PerSecond: 412, P50: 1800 * time.Microsecond, P95: 4200 * time.Microsecond, P99: 7500 * time.Microsecond, UnderWay: 0.9},
		Lookups:  activity.Queues{Carried: activity.Steps{Database: 0.1}, Sessions: 0.1},
		Writes:   activity.Queues{Carried: activity.Steps{Database: 0.55}, Behind: activity.Steps{Database: 0.2}, Sessions: 0.4},
	}
	if pg := a.Postgres; n.self == "n1" {
		pg.Lookups = map[activity.Part]float64{activity.Lookup: 0.2}
		pg.Writes = map[activity.Part]float64{activity.Insert: 0.2, activity.Flush: 0.3, activity.Standby: 0.6}
		pg.Statements = []activity.Statement{
			{Who: activity.Who{Service: true}, Sessions: 0.8, Wait: "IPC:SyncRep", Text: "INSERT INTO assignment (unit_key, run_id, treatment, version, assigned_at) SELECT"},
		}
	}
	if n.editActivity != nil {
		n.editActivity(&a)
	}
	return a, nil
}

// addBlockedMigration adds a lock queue: an ALTER TABLE waits for an idle transaction, and xpd's inserts wait for the
// ALTER TABLE.
func addBlockedMigration(a *activity.Node) {
	a.Requests = activity.Requests{UnderWay: 820}
	a.Lookups, a.Writes = activity.Queues{}, activity.Queues{Carried: activity.Steps{Database: 2}, Behind: activity.Steps{Database: 818}, Sessions: 1}
	if a.Node != "n1" {
		return
	}
	const insert = "INSERT INTO event (id, unit_key, type, occurred_at, received_at, value) SELECT"
	xpd, deploy := activity.Who{Service: true}, activity.Who{User: "deploy", Program: "migrate"}
	pg := a.Postgres
	pg.Writes = map[activity.Part]float64{activity.Locks: 3}
	pg.Statements = []activity.Statement{
		{Who: xpd, Sessions: 3, Wait: "Lock:relation", Text: insert}, {Who: deploy, Sessions: 1, Wait: "Lock:relation", Text: "ALTER TABLE event ADD note text"},
	}
	pg.Sessions = []activity.Session{
		{PID: 4711, Who: activity.Who{User: "ann", Program: "psql"}, State: "idle in transaction", For: 14 * time.Minute, Text: "SELECT count(*) FROM event"},
		{PID: 5120, Who: deploy, State: "active", For: 3 * time.Second, Table: "public.event", Text: "ALTER TABLE event ADD note text", BlockedBy: []int{4711}},
	}
	for pid := range 3 {
		pg.Sessions = append(pg.Sessions, activity.Session{PID: 901 + pid, Who: xpd, State: "active", For: 3 * time.Second, Text: insert, BlockedBy: []int{5120}})
	}
}

func TestTop(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		editActivity func(*activity.Node)
		down         []pgcluster.NodeID
	}{
		"ok":   {},
		"lock": {editActivity: addBlockedMigration},
		"one_is_down": {down: []pgcluster.NodeID{"n3"}, editActivity: func(a *activity.Node) {
			if a.Node == "n2" {
				a.Postgres, a.Unseen = nil, "it does not answer in time"
			} else {
				a.Postgres.Sessions = []activity.Session{{PID: 7, Who: activity.Who{User: "bi\x1b[2J"}, State: "active", For: time.Hour, Text: `SELECT "` + "\x1b[2J" + `"`}}
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := serveCluster(t, func(nodes map[pgcluster.NodeID]*node) {
				for _, n := range nodes {
					n.editActivity = tt.editActivity
				}
			}, tt.down...)
			got := pgctl(t.Context(), url, nil, "top")
			checkGolden(t, "top_"+name+".txt", got.transcript("top"))
			var p activity.Picture
			asJSON := pgctl(t.Context(), url, nil, "top", "--json")
			if err := json.Unmarshal([]byte(asJSON.out), &p); err != nil || asJSON.code != got.code || len(p.Nodes)+len(tt.down) != 3 {
				t.Errorf("with --json: %v, %+v", err, asJSON)
			}
		})
	}
}

func TestTop_noNodeResponds(t *testing.T) {
	t.Parallel()
	if got := pgctl(t.Context(), serveCluster(t, nil, "n2"), nil, "top", "--timeout=300ms"); got.code != exitcode.Unknown || got.out != "" || got.err == "" {
		t.Errorf("got %+v, want exit code 3 and the cause", got)
	}
}

func TestTop_terminal(t *testing.T) {
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	url, p := serveCluster(t, nil), newPTY(t, 80, 24)
	done := make(chan error, 1)
	go func() { done <- run(t.Context(), []string{"--server", url, "top"}, p.slave, p.slave, p.slave) }()
	p.awaitOutput("\x1b[1;32mok\x1b[0m: no bottleneck")
	p.sendKeys("q")
	if err := <-done; err != nil {
		t.Errorf("run() = %v", err)
	}
	p.awaitOutput(display.EscLeave + "ok: no bottleneck") // The last snapshot stays on the screen.
}
