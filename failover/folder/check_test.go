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
	peerRecording := func(name string) pgcluster.Identity {
		return pgcluster.Identity{Node: "n2", Folder: "x", Cluster: "7", Members: all, Applied: 20, Folders: folders{"n1": name, "n2": "x"}}
	}
	newPeer := pgcluster.Identity{Node: "n2"}                       // This peer starts for the first time.
	peerWithoutState := pgcluster.Identity{Node: "n3", Folder: "y"} // This peer has not reached a leader yet.
	for name, c := range map[string]struct {
		check     dirCheck
		responses []pgcluster.Identity
		want      verdict
		refused   string
	}{
		"everybody starts at once":           {check: dirCheck{identity: mine}, responses: []pgcluster.Identity{peerWithoutState}, want: verdictKnown},
		"nobody else is left":                {check: dirCheck{identity: mine}, want: verdictKnown},
		"it is the one":                      {check: dirCheck{identity: mine}, responses: []pgcluster.Identity{peerRecording("a")}, want: verdictKnown},
		"the others wrote no names":          {check: dirCheck{identity: mine}, responses: []pgcluster.Identity{{Node: "n2", Cluster: "7", Members: all}}, want: verdictKnown},
		"of another cluster":                 {check: dirCheck{identity: mine}, responses: []pgcluster.Identity{{Node: "n2", Cluster: "8", Members: all}}, refused: "another cluster"},
		"one neighbour is another cluster's": {check: dirCheck{identity: mine}, responses: []pgcluster.Identity{{Node: "n9", Cluster: "8"}, peerRecording("a")}, want: verdictKnown},
		"it was replaced":                    {check: dirCheck{identity: mine}, responses: []pgcluster.Identity{peerRecording("b")}, refused: "an older directory"},
		"who answers has fallen behind": {
			check:     dirCheck{identity: mine},
			responses: []pgcluster.Identity{{Node: "n2", Cluster: "7", Members: all, Applied: 9, Folders: folders{"n1": "before"}}},
			want:      verdictKnown,
		},

		"first start, alone":              {check: dirCheck{identity: empty, voters: 3}, want: verdictWait},
		"first start":                     {check: dirCheck{identity: empty, voters: 3}, responses: []pgcluster.Identity{newPeer}, want: verdictBootstrap},
		"first start, later than others":  {check: dirCheck{identity: empty, voters: 3}, responses: []pgcluster.Identity{peerRecording("")}, want: verdictBootstrap},
		"emptied":                         {check: dirCheck{identity: empty, voters: 3}, responses: []pgcluster.Identity{peerRecording("a")}, refused: "--replaced a"},
		"emptied, as people said":         {check: dirCheck{identity: empty, voters: 3, replaced: "a"}, responses: []pgcluster.Identity{peerRecording("a")}, want: verdictReplaces},
		"emptied again since":             {check: dirCheck{identity: empty, voters: 3, replaced: "a"}, responses: []pgcluster.Identity{peerRecording("c")}, refused: "--replaced c"},
		"emptied, and all start at once":  {check: dirCheck{identity: empty, voters: 3}, responses: []pgcluster.Identity{newPeer, peerWithoutState}, want: verdictWait},
		"no member":                       {check: dirCheck{identity: empty, voters: 3}, responses: []pgcluster.Identity{{Node: "n2", Cluster: "7", Members: all[1:]}}, refused: "--join"},
		"joins, and was not added yet":    {check: dirCheck{identity: empty, voters: 1, join: true}, want: verdictWait},
		"joins":                           {check: dirCheck{identity: empty, voters: 1, join: true}, responses: []pgcluster.Identity{peerRecording("")}, want: verdictKnown},
		"joined once, and was emptied":    {check: dirCheck{identity: empty, voters: 1, join: true}, responses: []pgcluster.Identity{peerRecording("a")}, refused: "check that the right disk is mounted"},
		"restarted before it was settled": {check: dirCheck{identity: empty, voters: 3}, responses: []pgcluster.Identity{peerRecording("b")}, want: verdictReplaces},
	} {
		c.check.dir = "/d"
		got, err := c.check.evaluate(c.responses)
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
		t.Errorf("readIdentity() by n2 = %v, want an error that names the owner n1", err)
	}
	if err := os.Truncate(filepath.Join(dir, identityFile), 3); err != nil {
		t.Fatal(err)
	}
	if _, err := readIdentity(dir, "n1"); err == nil {
		t.Error("readIdentity() of a truncated file = nil")
	}

	old := t.TempDir() // A directory of an older xpd, which wrote no identity file.
	if err := os.WriteFile(filepath.Join(old, "agent.json"), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if m, err := readIdentity(old, "n1"); err != nil || m.New {
		t.Errorf("readIdentity() of a folder in use = %+v, %v; want that it is not new", m, err)
	}
}
