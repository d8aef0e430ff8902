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

// A node that has made no data of the next generation keeps those that it has, also if its xpd ends midway.
func TestAgent_switchesGeneration(t *testing.T) {
	t.Parallel()
	n := initialized(t, 1, false)[0]
	system := n.Report().SystemID
	major, _ := strconv.Atoi(pgtest.Major(t))
	pg := filepath.Join(n.o.Dir, "pg")
	is := func(name string) bool { _, err := os.Stat(filepath.Join(pg, name, "PG_VERSION")); return err == nil }
	stop := pgcluster.Order{
		Node: n.m.ID, Kind: pgcluster.OrderStop, Stamp: stamp(5, 1), SystemID: "8",
		Generation: pgcluster.Generation{ID: 3, Major: major, Epoch: 4, Replaces: "another", Keeper: n.m.ID, Made: true},
	}
	if err := n.Submit(t.Context(), stop); !errors.Is(err, pgcluster.ErrWrongSystem) {
		t.Fatalf("an order for another cluster's upgrade: %v", err)
	}
	stop.Generation.Replaces = system
	if r := n.do(stop); r.Role != pgcluster.RoleNone || r.Led != 0 || is("data") || !is("data.back") {
		t.Fatalf("data there: %v, kept: %v; %+v", is("data"), is("data.back"), r)
	}

	// As if the power had gone before the first step.
	n.end(false)
	file := filepath.Join(n.o.Dir, "agent.json")
	saved, err := os.ReadFile(file)
	if !bytes.Contains(saved, []byte(`"wal_level":"logical"`)) {
		t.Error("after a start that fails the next would be without the wal_level of the way back")
	}
	saved = bytes.ReplaceAll(saved, []byte(`"changing":"in",`), nil)
	saved = bytes.ReplaceAll(saved, []byte(`"generation":`), []byte(`"changing":"away","generation":`))
	if err := errors.Join(err, os.WriteFile(file, saved, 0o600), os.Rename(filepath.Join(pg, "data.back"), filepath.Join(pg, "data"))); err != nil {
		t.Fatal(err)
	}
	n.start()
	n.await("look at its data", func(r pgcluster.Report) bool { return r.Down() })
	if is("data") || !is("data.back") {
		t.Errorf("after a start data are there: %v, kept: %v", is("data"), is("data.back"))
	}
}
