package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/checks"
)

// readStatistics returns a month of statistics for a database with unused indexes and an almost exhausted sequence.
func (n *node) readStatistics(context.Context) (checks.Facts, error) {
	now := time.Date(2030, 5, 1, 12, 0, 0, 0, time.UTC)
	f := checks.Facts{Node: n.self, Server: checks.Server{At: now, Standby: n.self != "n1", Writer: checks.Writer{Since: now.Add(-30 * 24 * time.Hour)}}}
	shop := checks.Database{Name: "shop"}
	for i := range 5 {
		shop.Indexes = append(shop.Indexes, checks.Index{
			ID: uint32(i), TableID: uint32(i), Name: fmt.Sprintf(`public."Index  %d"`, i), Table: "public.item", Keys: []string{fmt.Sprint(i)}, Valid: true, Size: 64 << 20,
		})
	}
	shop.Counters = []checks.Counter{{Table: "public.\"item\x1b\"", Column: "id", Sequence: "public.item_id_seq", Type: "integer", Last: 2_000_000_000, Most: 2_147_483_647}}
	f.Databases = []checks.Database{shop}
	return f, nil
}

func TestTuneChecks(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		args []string
		down []pgcluster.NodeID
		code int
	}{
		"all":           {code: exitcode.NoWrites},
		"one":           {args: []string{"unused-index"}},
		"one_is_down":   {args: []string{"--skip", "number-exhaustion"}, down: []pgcluster.NodeID{"n3"}, code: exitcode.Unknown},
		"not_judged":    {args: []string{"slow-statements"}, code: exitcode.Unknown},
		"json":          {args: []string{"number-exhaustion", "--json"}, code: exitcode.NoWrites},
		"unknown_check": {args: []string{"nonsense"}, code: exitcode.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			args := append([]string{"tune", "checks"}, tt.args...)
			got := pgctl(t.Context(), serveCluster(t, func(map[pgcluster.NodeID]*node) {}, tt.down...), nil, args...)
			if got.code != tt.code {
				t.Errorf("exit code %d, want %d", got.code, tt.code)
			}
			checkGolden(t, "tune_checks_"+name+".txt", got.transcript(args...))
		})
	}
}
