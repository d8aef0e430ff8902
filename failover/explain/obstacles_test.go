package explain_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestPlanUpgrade(t *testing.T) {
	t.Parallel()
	const gb = 1 << 30
	keyless := func(name string, bytes int64) pgcluster.Snag {
		return pgcluster.Snag{Kind: pgcluster.SnagKeyless, Database: "xpd", Name: name, Bytes: bytes}
	}
	gis := pgcluster.Snag{Kind: pgcluster.SnagExtension, Database: "shop", Name: "postgis", Detail: "3.3"}
	type items = map[string][]string
	for name, tt := range map[string]struct {
		change   func(primary, standby *pgcluster.Survey)
		want     items
		possible bool
	}{
		"nothing": {func(_, _ *pgcluster.Survey) {}, items{}, true},
		"the primary cannot keep both versions": {
			func(p, _ *pgcluster.Survey) { p.FreeBytes = 10 * gb },
			items{"disk_space": {"n1: needs 12.2 GB, and has 10 GB free"}},
			false,
		},
		"a standby needs that only to undo": {
			func(_, s *pgcluster.Survey) { s.FreeBytes = gb },
			items{"disk_space_to_undo": {"n2: needs 12.2 GB, and has 1 GB free"}},
			true,
		},
		"a standby has no room for catalogs": {
			func(_, s *pgcluster.Survey) { s.FreeBytes = 100 << 20 },
			items{"disk_space": {"n2: needs 316 MB, and has 100 MB free"}},
			false,
		},
		"one host lacks an extension": {
			func(_, s *pgcluster.Survey) { s.Snags = []pgcluster.Snag{gis} },
			items{"extension": {"n2: postgis 3.3 (database shop)"}},
			false,
		},
		"tables are named once, the largest first, and xpd's small ones not": {
			func(p, s *pgcluster.Survey) {
				p.Snags = []pgcluster.Snag{keyless("public.a", 1024), keyless("public.b", gb), keyless("public.touched", 8192)}
				s.Snags = []pgcluster.Snag{keyless("public.a", 2048)}
			},
			items{"table_without_key": {"public.b (database xpd, 1 GB)", "public.a (database xpd, 2 kB)"}},
			true,
		},
		"Debian 12's pgBackRest": {
			func(p, s *pgcluster.Survey) {
				p.Snags, s.Snags = pgcluster.BackupToolSnags("2.45", 17), pgcluster.BackupToolSnags("2.55.1", 17)
			},
			items{"pgbackrest": {"n1: 2.45 is installed, but PostgreSQL 17 needs pgBackRest 2.52 or later"}},
			false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary := pgcluster.Survey{Node: "n1", Primary: true, From: 15, DataBytes: 10 * gb, CatalogBytes: 20 << 20, FreeBytes: 50 * gb}
			standby := primary
			standby.Node, standby.Primary, standby.Rehearsal = "n2", false, 3*time.Second
			tt.change(&primary, &standby)
			plan, got := explain.PlanUpgrade(17, []pgcluster.Survey{primary, standby}), items{}
			for _, o := range plan.Obstacles {
				got[string(o.Kind)] = o.Items
			}
			if diff := cmp.Diff(tt.want, got); diff != "" || plan.Possible != tt.possible || plan.Pause <= standby.Rehearsal {
				t.Errorf("possible %v with a pause of %s; obstacles (-want +got):\n%s", plan.Possible, plan.Pause, diff)
			}
		})
	}
}

func TestPlanUpgrade_countsLargeObjectsInThePause(t *testing.T) {
	t.Parallel()
	s := pgcluster.Survey{Node: "n1", Primary: true, From: 15, Rehearsal: time.Second}
	without := explain.PlanUpgrade(17, []pgcluster.Survey{s}).Pause
	s.LargeObjects = 1_000_000
	if with := explain.PlanUpgrade(17, []pgcluster.Survey{s}).Pause; with < without+30*time.Second {
		t.Errorf("the expected pause is %s with a million large objects, and %s without", with, without)
	}
}

func TestPlanUpgrade_namesOwnTablesOnlyIfTheyExist(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{"public.kept_total": true, "public.orders": false} {
		snags := []pgcluster.Snag{{Kind: pgcluster.SnagKeyless, Database: "xpd", Name: name, Bytes: 1 << 30}}
		plan := explain.PlanUpgrade(17, []pgcluster.Survey{{Node: "n1", Primary: true, From: 15, FreeBytes: 1 << 40, Snags: snags}, {Node: "n2", From: 15, FreeBytes: 1 << 40}})
		if len(plan.Obstacles) != 1 || strings.Contains(plan.Obstacles[0].Do, "kept_total") != want {
			t.Errorf("the obstacles for %s are %+v; want advice on kept_total: %t", name, plan.Obstacles, want)
		}
	}
}
