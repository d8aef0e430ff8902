package drain

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/sourcehealth"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestListProblems_describesRejectedAndStalledRows(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "")
	expect := func(want ...string) {
		t.Helper()
		problems, err := f.drainer.Primary.ListProblems(t.Context(), "shop")
		testkit.NoError(t, err)
		var got []string
		for _, p := range problems {
			got = append(got, fmt.Sprintf("rejected=%t rows=%d exposure=%t %v days=%.0f",
				p.Kind == sourcehealth.TrackingRejected, p.Rows, p.IsExposure, p.Subjects, time.Since(p.Since).Abs().Hours()/24))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("the problems are\n%q, want\n%q", got, want)
		}
	}
	f.exec("shop", `SET TimeZone = 'Asia/Kolkata';
		SELECT xpd.track('view', 'user', 1);
		SELECT xpd.track('purchase', 'user', i, items_total => 1699.15, currency => 'EUR', occurred_at => now() - interval '3 days', on_invalid => 'reject')
			FROM generate_series(1, 100) i;
		SELECT xpd.track('Sign Up', 'user', 1, occurred_at => 'infinity', on_invalid => 'reject');
		SELECT xpd.enqueue('exposure', '{"experiments": ["a", "b"], "exposed_at": "2024-02-30T00:00:00Z"}', 'invalid');
		SELECT xpd.enqueue('order', jsonb_build_object('type', 'purchase', 'occurred_at', now() - interval '9 days', 'created_at', now(),
			'properties', '{"(previous)": {}}'::jsonb), 'invalid');
		SELECT xpd.enqueue('alias', '{}', 'conflict: already merged')`)
	expect("rejected=true rows=1 exposure=false [] days=0", "rejected=true rows=1 exposure=false [purchase] days=0",
		"rejected=true rows=1 exposure=true [a b] days=0", "rejected=true rows=100 exposure=false [purchase] days=3")

	f.exec("shop", "DELETE FROM xpd.rejected; UPDATE xpd.queue SET queued_at = now() - interval '1 day'")
	expect("rejected=false rows=0 exposure=false [] days=1")
	f.drain()
	expect()
}
