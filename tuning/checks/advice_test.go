package checks_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/checks"
)

// Each finding proposes a fix that works in its situation, and not a similar one that is useless or harmful.
func TestJudge_advice(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change                 func(*checks.Facts)
		wantText, unwantedText string
	}{
		"a standby's feedback is in its slot": {func(f *checks.Facts) {
			f.Server.Slots = []checks.Slot{{Name: pgcluster.SlotName(1, "n2"), Active: true, Horizon: 9_000_000}}
		}, "a statement on the standby n2", "pg_drop_replication_slot"},
		"a prepared transaction has no session": {func(f *checks.Facts) {
			f.Server.Waits = []checks.Wait{{PID: 7, Database: "shop", Age: 60, Blockers: []int{0}}}
			f.Server.Prepared = []checks.Prepared{{Name: "'order-1'", Database: "shop"}}
		}, "'order-1'", "pg_terminate_backend"},
		"other libraries stay loaded": {func(f *checks.Facts) {
			f.Counted, f.Server.Settings["shared_preload_libraries"] = false, "timescaledb, pg_cron"
		}, "=timescaledb,pg_cron,pg_stat_statements", "=pg_stat_statements"},
		"the table with the oldest multixact is vacuumed first": {func(f *checks.Facts) {
			f.Databases[0].MXIDAge = 2_000_000_000
			f.Databases[0].Tables = []checks.Table{{Name: "orders", XIDAge: 9000, MXIDAge: 5}, {Name: "accounts", XIDAge: 5, MXIDAge: 2_000_000_000}}
		}, "VACUUM accounts", "VACUUM orders"},
		"freezing makes the emergency longer": {func(f *checks.Facts) { f.Databases[0].XIDAge = 2_000_000_000 }, "VACUUM", "FREEZE"},
		"the server is running":               {func(f *checks.Facts) { f.Host.HugePages, f.Host.HugePagesFree = 512, 512 }, "SHOW shared", "postgres -C"},
	} {
		f := newHealthyFacts("n1")
		tt.change(&f)
		if got := fmt.Sprint(checks.Cluster{Nodes: []checks.Facts{f}}.Judge(checks.All())); !strings.Contains(got, tt.wantText) || strings.Contains(got, tt.unwantedText) {
			t.Errorf("%s: want %q and not %q in %s", name, tt.wantText, tt.unwantedText, got)
		}
	}
}
