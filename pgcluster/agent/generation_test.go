package agent_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

// After a major upgrade, a node without data of the new generation moves its old data directory to data.back. The node
// completes the move even if xpd exits in the middle.
func TestAgent_switchesGeneration(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, false)[0]
	system := n.Report().SystemID
	major, _ := strconv.Atoi(pgtest.Major(t))
	pg := filepath.Join(n.opts.Dir, "pg")
	hasDataDir := func(name string) bool { _, err := os.Stat(filepath.Join(pg, name, "PG_VERSION")); return err == nil }
	stop := pgcluster.Order{
		Node: n.member.ID, Kind: pgcluster.OrderStop, Stamp: stamp(5, 1), SystemID: "8",
		Generation: pgcluster.Generation{ID: 3, Major: major, Epoch: 4, Replaces: "another", Keeper: n.member.ID, Made: true},
	}
	if err := n.Submit(t.Context(), stop); !errors.Is(err, pgcluster.ErrWrongSystem) {
		t.Fatalf("an order for another cluster's upgrade: %v", err)
	}
	stop.Generation.Replaces = system
	if r := n.runOrder(stop); r.Role != pgcluster.RoleNone || r.Led != 0 || hasDataDir("data") || !hasDataDir("data.back") {
		t.Fatalf("data there: %v, kept: %v; %+v", hasDataDir("data"), hasDataDir("data.back"), r)
	}

	// Simulate a power failure before the directory was renamed.
	n.stopAgent(false)
	file := filepath.Join(n.opts.Dir, "agent.json")
	saved, err := os.ReadFile(file)
	if !bytes.Contains(saved, []byte(`"wal_level":"logical"`)) {
		t.Error("the saved state lacks the wal_level that a rollback needs, so a failed start would lose it")
	}
	saved = bytes.ReplaceAll(saved, []byte(`"changing":"in",`), nil)
	saved = bytes.ReplaceAll(saved, []byte(`"generation":`), []byte(`"changing":"away","generation":`))
	if err := errors.Join(err, os.WriteFile(file, saved, 0o600), os.Rename(filepath.Join(pg, "data.back"), filepath.Join(pg, "data"))); err != nil {
		t.Fatal(err)
	}
	n.startAgent()
	n.awaitReport("look at its data", func(r pgcluster.Report) bool { return r.Down() })
	if hasDataDir("data") || !hasDataDir("data.back") {
		t.Errorf("after a start data are there: %v, kept: %v", hasDataDir("data"), hasDataDir("data.back"))
	}
}
