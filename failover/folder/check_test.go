package folder

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

type folders = map[pgcluster.NodeID]string

func TestEvaluate(t *testing.T) {
	t.Parallel()
	all := []pgcluster.NodeID{"n1", "n2", "n3"}
	mine := identity{Node: "n1", ID: "a", Cluster: "7", Since: 10}
	empty := identity{Node: "n1", ID: "b", New: true}
	knows := func(name string) pgcluster.Identity {
		return pgcluster.Identity{Node: "n2", Folder: "x", Cluster: "7", Members: all, Applied: 20, Folders: folders{"n1": name, "n2": "x"}}
	}
	starts := pgcluster.Identity{Node: "n2"}              // for the first time
	untold := pgcluster.Identity{Node: "n3", Folder: "y"} // hears no leader yet
	for name, c := range map[string]struct {
		q       dirCheck
		answers []pgcluster.Identity
		want    verdict
		refused string
	}{
		"everybody starts at once":           {q: dirCheck{identity: mine}, answers: []pgcluster.Identity{untold}, want: verdictKnown},
		"nobody else is left":                {q: dirCheck{identity: mine}, want: verdictKnown},
		"it is the one":                      {q: dirCheck{identity: mine}, answers: []pgcluster.Identity{knows("a")}, want: verdictKnown},
		"the others wrote no names":          {q: dirCheck{identity: mine}, answers: []pgcluster.Identity{{Node: "n2", Cluster: "7", Members: all}}, want: verdictKnown},
		"of another cluster":                 {q: dirCheck{identity: mine}, answers: []pgcluster.Identity{{Node: "n2", Cluster: "8", Members: all}}, refused: "another cluster"},
		"one neighbour is another cluster's": {q: dirCheck{identity: mine}, answers: []pgcluster.Identity{{Node: "n9", Cluster: "8"}, knows("a")}, want: verdictKnown},
		"it was replaced":                    {q: dirCheck{identity: mine}, answers: []pgcluster.Identity{knows("b")}, refused: "an older directory"},
		"who answers has fallen behind": {
			q:       dirCheck{identity: mine},
			answers: []pgcluster.Identity{{Node: "n2", Cluster: "7", Members: all, Applied: 9, Folders: folders{"n1": "before"}}},
			want:    verdictKnown,
		},

		"first start, alone":              {q: dirCheck{identity: empty, voters: 3}, want: verdictWait},
		"first start":                     {q: dirCheck{identity: empty, voters: 3}, answers: []pgcluster.Identity{starts}, want: verdictBootstrap},
		"first start, later than others":  {q: dirCheck{identity: empty, voters: 3}, answers: []pgcluster.Identity{knows("")}, want: verdictBootstrap},
		"emptied":                         {q: dirCheck{identity: empty, voters: 3}, answers: []pgcluster.Identity{knows("a")}, refused: "--replaced a"},
		"emptied, as people said":         {q: dirCheck{identity: empty, voters: 3, replaced: "a"}, answers: []pgcluster.Identity{knows("a")}, want: verdictReplaces},
		"emptied again since":             {q: dirCheck{identity: empty, voters: 3, replaced: "a"}, answers: []pgcluster.Identity{knows("c")}, refused: "--replaced c"},
		"emptied, and all start at once":  {q: dirCheck{identity: empty, voters: 3}, answers: []pgcluster.Identity{starts, untold}, want: verdictWait},
		"no member":                       {q: dirCheck{identity: empty, voters: 3}, answers: []pgcluster.Identity{{Node: "n2", Cluster: "7", Members: all[1:]}}, refused: "--join"},
		"joins, and was not added yet":    {q: dirCheck{identity: empty, voters: 1, join: true}, want: verdictWait},
		"joins":                           {q: dirCheck{identity: empty, voters: 1, join: true}, answers: []pgcluster.Identity{knows("")}, want: verdictKnown},
		"joined once, and was emptied":    {q: dirCheck{identity: empty, voters: 1, join: true}, answers: []pgcluster.Identity{knows("a")}, refused: "check that the right disk is mounted"},
		"restarted before it was settled": {q: dirCheck{identity: empty, voters: 3}, answers: []pgcluster.Identity{knows("b")}, want: verdictReplaces},
	} {
		c.q.dir = "/d"
		got, err := c.q.evaluate(c.answers)
		if got != c.want || (err != nil) != (c.refused != "") || (err != nil && !strings.Contains(err.Error(), c.refused)) {
			t.Errorf("%s: evaluate() = %q, %v; want %q, %q", name, got, err, c.want, c.refused)
		}
	}
}

func TestReadIdentity(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m, err := readIdentity(dir, "n1")
	if err != nil || !m.New || m.ID == "" {
		t.Fatalf("readIdentity() of an empty folder = %+v, %v; want a new one", m, err)
	}
	if again, err := readIdentity(dir, "n1"); again != m || err != nil {
		t.Errorf("readIdentity() = %+v, %v the second time, want %+v", again, err, m)
	}
	if _, err := readIdentity(dir, "n2"); err == nil || !strings.Contains(err.Error(), "belongs to node n1") {
		t.Errorf("readIdentity() by n2 = %v, want that it is n1's", err)
	}
	if err := os.Truncate(filepath.Join(dir, identityFile), 3); err != nil {
		t.Fatal(err)
	}
	if _, err := readIdentity(dir, "n1"); err == nil {
		t.Error("readIdentity() of half a file = nil")
	}

	old := t.TempDir() // of an xpd that wrote no marks
	if err := os.WriteFile(filepath.Join(old, "agent.json"), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if m, err := readIdentity(old, "n1"); err != nil || m.New {
		t.Errorf("readIdentity() of a folder in use = %+v, %v; want that it is not new", m, err)
	}
}
