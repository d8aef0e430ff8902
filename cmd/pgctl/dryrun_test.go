package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// serveReadOnly serves n, and fails the test if a request could change something.
func serveReadOnly(t *testing.T, n *node) string {
	t.Helper()
	routes := n.newRouter()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		validates := r.URL.Path == "/v1/cluster/config" && strings.Contains(string(body), `"dry_run":true`)
		if r.Method != http.MethodGet && !validates {
			t.Errorf("a dry run sent %s %s", r.Method, r.URL.Path)
		}
		routes.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)
	return srv.URL
}

func TestDryRun_changesNothing(t *testing.T) {
	t.Parallel()
	backedUp := func(n *node) {
		n.state.Backups = &failover.Backups{Plan: new(pgcluster.UsualBackupPlan()), Job: &pgcluster.BackupJob{Kind: pgcluster.JobFull}}
	}
	onTrial := func(n *node) {
		n.state.Trial = &failover.Trial{Phase: failover.TrialConfirm, Set: map[string]string{"work_mem": "8MB"}}
	}
	for command, prepare := range map[string]func(*node){
		"reclone n3 --cancel --no-wait": markAbsent("n3", failover.AbsenceReclone),
		"maintenance n3 --end":          markAbsent("n3", failover.AbsenceMaintenance),
		"unfence n3":                    markAbsent("n3", failover.AbsenceFence),
		"resume":                        func(n *node) { n.state.Paused = &failover.Pause{Until: wallTime} },
		"backup create":                 backedUp, "backup test": backedUp, "backup cancel": backedUp, "backup disable": backedUp,
		"pools pause shop": withEndpoints, "pools resume": withEndpoints, "pools reconnect shop": withEndpoints,
		"tune confirm": onTrial, "tune undo": onTrial,
		"failover --accept-data-loss": nil, "restart --all": nil, "pause": nil, "maintenance n3 --for 1h": nil, "fence n1": nil,
		"node add n4=127.0.0.1:5:6:7": nil, "node remove n3": nil, "node replace n3 n4=127.0.0.1:5:6:7": nil, "node set n3 nosync": nil,
		"settings set --k 1 work_mem=8MB": nil, "backup set --repository /srv/backups --replace-archive": nil,
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			n := newHealthyNode(t)
			if prepare != nil {
				prepare(n)
			}
			got := pgctl(t.Context(), serveReadOnly(t, n), strings.NewReader(""), strings.Fields(command+" --dry-run --yes --json")...)
			var result struct {
				DryRun bool `json:"dry_run"`
			}
			if err := json.Unmarshal([]byte(got.out), &result); err != nil || !result.DryRun || got.code != exitcode.OK {
				t.Error(got.transcript(command))
			}
		})
	}
}

func TestDryRun_failsLikeTheRealCommand(t *testing.T) {
	t.Parallel()
	for _, command := range []string{
		"reclone n3 --cancel", "reclone n9 --cancel", "maintenance n9 --for 1h", "maintenance n1 --for 1h", "maintenance n3 --end",
		"fence n9", "unfence n3", "resume", "restart n9", "switchover --to n9", "failover --accept-data-loss --to n9",
		"node add n3=127.0.0.1:5:6:7", "node remove n9", "node remove n1", "node replace n9 n4=127.0.0.1:5:6:7",
		"node set n9 nosync", "node set n3 nonsense", "backup create", "backup test", "backup cancel", "backup disable",
		"tune confirm", "tune undo", "upgrade --finish", "upgrade --undo", "upgrade --cancel",
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			dry := pgctl(t.Context(), serveReadOnly(t, newHealthyNode(t)), nil, strings.Fields(command+" --dry-run")...)
			actual := pgctl(t.Context(), serveNode(t, newHealthyNode(t)), nil, strings.Fields(command+" --yes")...)
			if dry.code != exitcode.Failed || actual.code != exitcode.Failed {
				t.Errorf("want exit code 4 twice:\n%s%s", dry.transcript(command, "--dry-run"), actual.transcript(command))
			}
		})
	}
}

func TestDryRun_switchoverShowsThePlan(t *testing.T) {
	t.Parallel()
	url := serveReadOnly(t, newHealthyNode(t))
	got, want := pgctl(t.Context(), url, nil, "switchover", "--to", "n2", "--dry-run"), pgctl(t.Context(), url, nil, "plan", "switchover", "n2")
	if got != want || got.out == "" {
		t.Errorf("switchover --dry-run = %+v, want %+v", got, want)
	}
}
