package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning"
)

// readFacts describes a host with PostgreSQL's default settings and 16 GB of memory, or 8 GB for n3.
func (n *node) readFacts(context.Context) (tuning.Facts, error) {
	text, err := os.ReadFile("../../tuning/testdata/postgresql15.json")
	if err != nil {
		return tuning.Facts{}, err
	}
	f := tuning.Facts{Node: n.self, Host: tuning.Host{
		Memory: 16 * tuning.GiB, CPUs: 4, Kernel: map[string]string{"vm.swappiness": "60"},
		Disks: []tuning.Disk{{Use: "data", Kind: tuning.DiskFlash, Options: []string{"rw", "noatime"}}},
	}}
	if n.self == "n3" {
		f.Host.Memory /= 2
	}
	return f, json.Unmarshal(text, &f.Settings)
}

func TestTune(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		args []string
		down []pgcluster.NodeID
	}{
		"all":         {args: []string{"tune"}},
		"one_is_down": {args: []string{"tune"}, down: []pgcluster.NodeID{"n3"}},
		"conf":        {args: []string{"tune", "--format", "conf"}},
		"sysctl":      {args: []string{"tune", "--format", "sysctl"}},
		"ansible":     {args: []string{"tune", "--format", "ansible"}},
		"explain":     {args: []string{"tune", "explain", "work_mem"}},
		"owned":       {args: []string{"tune", "explain", "fsync"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := pgctl(t.Context(), serveCluster(t, func(map[pgcluster.NodeID]*node) {}, tt.down...), nil, tt.args...)
			if got.code != exitcode.OK {
				t.Errorf("exit code %d", got.code)
			}
			checkGolden(t, "tune_"+name+".txt", got.transcript(tt.args...))
		})
	}
}

// A saved facts file gives the same recommendations without a connection to the cluster.
func TestTune_factsFromFile(t *testing.T) {
	t.Parallel()
	url := serveCluster(t, func(map[pgcluster.NodeID]*node) {})
	facts := pgctl(t.Context(), url, nil, "tune", "facts")
	file := filepath.Join(t.TempDir(), "facts.json")
	if err := os.WriteFile(file, []byte(facts.out), 0o600); err != nil {
		t.Fatal(err)
	}
	const unreachable = "http://127.0.0.1:1"
	if now, then := pgctl(t.Context(), url, nil, "tune"), pgctl(t.Context(), unreachable, nil, "tune", "--facts", file); now != then {
		t.Errorf("output from the cluster: %s\nfrom the file: %s", now.out, then.transcript())
	}
}
