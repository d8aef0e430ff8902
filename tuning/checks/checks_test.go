package checks_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/checks"
)

var now = time.Date(2030, 5, 1, 12, 0, 0, 0, time.UTC)

const (
	mib = 1 << 20
	gib = 1 << 30
)

// newHealthyFacts returns the facts of a node with a month of statistics and no problems.
func newHealthyFacts(id pgcluster.NodeID) checks.Facts {
	month := now.Add(-30 * 24 * time.Hour)
	return checks.Facts{
		Node: id, Counted: true,
		Server: checks.Server{
			At: now, Standby: id != "n1", Writer: checks.Writer{Since: month, Timed: 8000}, WAL: checks.WAL{Since: month},
			Settings: map[string]string{
				"max_connections": "200", "superuser_reserved_connections": "10", "track_io_timing": "on", "pg_stat_statements.track_planning": "on",
				"work_mem": "4096", "wal_compression": "on", "bgwriter_lru_maxpages": "100", "wal_buffers": "512",
			},
		},
		Databases: []checks.Database{{Name: "shop", Quoted: "shop", Tables: []checks.Table{{ID: 1, Name: "public.item", Fill: 100, Identified: true}}}},
	}
}

// These checks run on synthetic facts, because their conditions are hard to produce quickly on a real server. The tests
// of package pgfacts cover the other checks.
func TestJudge(t *testing.T) {
	t.Parallel()
	index := checks.Index{ID: 9, TableID: 1, Name: "public.i", Table: "public.item", Valid: true, Method: "btree", Fill: 90, Needed: true, Keys: []string{"1"}}
	for code, tt := range map[string]struct {
		change   func(f *checks.Facts, d *checks.Database)
		want     checks.Severity
		wantText string
	}{
		"wraparound": {func(_ *checks.Facts, d *checks.Database) { d.XIDAge = 1_700_000_000 }, checks.Critical, "79.2 %"},
		"vacuum-blocked": {func(f *checks.Facts, _ *checks.Database) {
			f.Server.Receivers = []checks.Receiver{{Name: "n2", Horizon: 5_000_000}}
			f.Server.Slots = []checks.Slot{{Name: "old", Active: true, Horizon: 9_000_000}}
		}, checks.Warning, "slot old prevents vacuum from removing the dead tuples of 9,000,000"},
		"slot-wal": {func(f *checks.Facts, _ *checks.Database) {
			f.Server.Slots = []checks.Slot{{Name: "old", Retained: 3 * gib}, {Name: pgcluster.SlotName(1, "n2"), Retained: 3 * gib}, {Name: "new", Retained: 3 * gib, Active: true}}
		}, checks.Warning, "slot old retains 3 GB"},
		"replica-lag": {func(f *checks.Facts, _ *checks.Database) {
			f.Server.Receivers = []checks.Receiver{{Name: "n2", Behind: gib, Lag: 90}, {Name: "n3", Behind: 10, Lag: 90}}
		}, checks.Warning, "n2 has a replication lag of 1 minute"},
		"session-writes": {func(f *checks.Facts, _ *checks.Database) { f.Server.Writer.Synced = 3 }, checks.Warning, "3 times"},
		"wal-volume": {func(f *checks.Facts, _ *checks.Database) {
			w := &f.Server.WAL
			w.Bytes, w.Images = 2*gib, 200_000
			f.Server.Settings["wal_compression"] = "off"
		}, checks.Notice, "76.3 % of 2 GB"},
		"connections":    {func(f *checks.Facts, _ *checks.Database) { f.Server.Sessions = 180 }, checks.Critical, "180 of 190"},
		"short-sessions": {func(_ *checks.Facts, d *checks.Database) { d.Sessions, d.SessionTime = 9_000_000, 900_000 }, checks.Notice, "0.1 seconds"},
		"cache-misses": {func(_ *checks.Facts, d *checks.Database) {
			d.Hit, d.Read, d.ReadTime, d.ActiveTime = 9_000_000, 1_000_000, 50, 100
		}, checks.Notice, "50 % of their time"},
		"checksum-failures": {func(_ *checks.Facts, d *checks.Database) { d.Corrupt = 1 }, checks.Critical, "1 page had"},
		"rollbacks":         {func(_ *checks.Facts, d *checks.Database) { d.Commits, d.Rollbacks = 60_000, 40_000 }, checks.Notice, "40 % of 100,000"},
		"collation-version": {func(_ *checks.Facts, d *checks.Database) { d.Collation, d.CollationIs = "2.31", "2.36" }, checks.Warning, "version 2.36"},
		"huge-pages":        {func(f *checks.Facts, _ *checks.Database) { f.Host.HugePages, f.Host.HugePagesFree = 512, 512 }, checks.Warning, "512"},
		"network":           {func(f *checks.Facts, _ *checks.Database) { f.Host.Sent, f.Host.Resent = 2_000_000, 50_000 }, checks.Warning, "2.5 %"},
		"temporary-files": {func(f *checks.Facts, d *checks.Database) {
			d.TempFiles, d.TempBytes = 9000, 5000*gib
			f.Statements = []checks.Statement{{Database: "shop", Text: "SELECT small", Temp: 5}, {Database: "shop", Text: "SELECT large", Temp: 50}}
		}, checks.Notice, "the statement that wrote the most: SELECT large"},
		"transaction-caches": {func(f *checks.Facts, _ *checks.Database) {
			f.Server.Caches = []checks.Cache{{Name: "Subtrans", Since: now.Add(-time.Hour), Read: 360_000}}
		}, checks.Warning, "Subtrans from disk 100 times per second"},
		"bloated-index": {func(_ *checks.Facts, d *checks.Database) {
			i := index
			i.Size, i.Rows, i.Width = 300*mib, 1_000_000, 8
			d.Indexes = []checks.Index{i}
		}, checks.Notice, "300 MB, of which about 278.8 MB is bloat"},
		"bloated-table": {func(_ *checks.Facts, d *checks.Database) {
			d.Tables[0].Size, d.Tables[0].Rows, d.Tables[0].Width = gib, 1_000_000, 100
		}, checks.Notice, "of which about"},
		"slow-statements":    {withStatement(checks.Statement{Text: "SELECT 1", Calls: 200, Mean: 30, Total: 6000}), checks.Notice, "takes 30 ms on average and ran 200 times, for 6 seconds in total"},
		"erratic-statements": {withStatement(checks.Statement{Text: "SELECT 1", Calls: 100_000, Mean: 1, Deviation: 20, Longest: 900}), checks.Notice, "at least 49 of 100,000 calls took far longer, up to 900 ms"},
		"chatty-statements":  {withStatement(checks.Statement{Text: "SELECT 1", Calls: 2_000_000, Rows: 2_000_000, Mean: 0.1, Since: 1000}), checks.Notice, "2000 times per second"},
		"planning":           {withStatement(checks.Statement{Text: "SELECT 1", Calls: 200, Planning: 20_000, Total: 1000}), checks.Notice, "spent 20 seconds in planning"},
		"compilation":        {withStatement(checks.Statement{Text: "SELECT 1", Calls: 200, Compiling: 2000, Total: 4000}), checks.Notice, "50 %"},
	} {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			f := newHealthyFacts("n1")
			tt.change(&f, &f.Databases[0])
			got := checks.Cluster{Nodes: []checks.Facts{f}}.Judge(checks.All())
			if len(got.Findings) != 1 || got.Findings[0].Code != code || got.Findings[0].Severity != tt.want || !strings.Contains(got.Findings[0].Problem, tt.wantText) {
				t.Errorf("want one %s with %q, got %+v", tt.want, tt.wantText, got.Findings)
			}
		})
	}
}

// withStatement adds the statement s, and a VACUUM with the same statistics, which the checks must ignore.
func withStatement(s checks.Statement) func(*checks.Facts, *checks.Database) {
	return func(f *checks.Facts, _ *checks.Database) {
		vacuum := s
		vacuum.Text = "VACUUM"
		f.Statements = []checks.Statement{vacuum, s}
	}
}

func TestJudge_cancelledOnStandbys(t *testing.T) {
	t.Parallel()
	standby := newHealthyFacts("n2")
	standby.Databases[0].Conflicts = 5000
	got := checks.Cluster{Nodes: []checks.Facts{newHealthyFacts("n1"), standby}}.Judge(checks.All())
	if len(got.Findings) != 1 || got.Findings[0].Code != "standby-conflicts" || got.Findings[0].Node != "n2" {
		t.Errorf("got %+v", got.Findings)
	}
}

// An index counts as unused only if no node has scanned it and every node's statistics cover a long enough period.
func TestJudge_unusedOnAllNodes(t *testing.T) {
	t.Parallel()
	three := func() []checks.Facts {
		var all []checks.Facts
		for _, id := range []pgcluster.NodeID{"n1", "n2", "n3"} {
			f := newHealthyFacts(id)
			f.Databases[0].Indexes = []checks.Index{{ID: 9, TableID: 1, Name: `public."I"`, Table: "public.item", Valid: true, Method: "btree", Size: 50 * mib, Keys: []string{"1"}}}
			all = append(all, f)
		}
		return all
	}
	only, err := checks.Select([]string{"unused-index"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		change           func(c *checks.Cluster)
		found, notJudged int
	}{
		"nobody uses it":          {func(*checks.Cluster) {}, 1, 0},
		"a standby uses it":       {func(c *checks.Cluster) { c.Nodes[2].Databases[0].Indexes[0].Scans = 1 }, 0, 0},
		"a node is silent":        {func(c *checks.Cluster) { c.Nodes, c.Silent = c.Nodes[:2], []pgcluster.NodeID{"n3"} }, 0, 1},
		"a node has just started": {func(c *checks.Cluster) { c.Nodes[1].Server.Writer.Since = now.Add(-time.Hour) }, 0, 1},
		"counters were reset":     {func(c *checks.Cluster) { c.Nodes[1].Databases[0].Since = new(now.Add(-time.Hour)) }, 0, 1},
		"no primary":              {func(c *checks.Cluster) { c.Nodes = c.Nodes[1:] }, 0, 1},
		"a database is not read":  {func(c *checks.Cluster) { c.Nodes[1].Unread = []checks.Unread{{Database: "shop", Error: "no"}} }, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := checks.Cluster{Nodes: three()}
			tt.change(&c)
			if got := c.Judge(only); len(got.Findings) != tt.found || len(got.Unjudged) != tt.notJudged {
				t.Errorf("got %+v", got)
			}
		})
	}
}

func TestSelect(t *testing.T) {
	t.Parallel()
	all := checks.All()
	if some, err := checks.Select(nil, []string{"deadlocks"}); err != nil || len(some) != len(all)-1 {
		t.Errorf("without one: %d of %d, %v", len(some), len(all), err)
	}
	if _, err := checks.Select([]string{"nonsense"}, nil); err == nil {
		t.Error("Select() accepted an unknown code")
	}
}

// The manual lists exactly the existing checks, with the descriptions that pgctl prints.
func TestAll_areInTheManual(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/operations/tuning.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## Checks\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var documented, codes []string
	for line := range strings.Lines(section) {
		if rest, ok := strings.CutPrefix(line, "| `"); ok {
			documented = append(documented, rest)
		}
	}
	for _, c := range checks.All() {
		codes = append(codes, c.Code+"` | "+c.Finds+" |\n")
	}
	slices.Sort(documented)
	slices.Sort(codes)
	if !slices.Equal(documented, codes) {
		t.Errorf("the manual lists\n%q, but the checks are\n%q", documented, codes)
	}
}
