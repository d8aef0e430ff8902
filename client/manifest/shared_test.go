package manifest_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

const sharing = `
layers: [{key: page, unit_type: user}]
metrics:
  - {key: orders, name: Orders, kind: %s, event: purchase}
  - {key: returns, kind: count, event: returned, default: true, guardrail: true, on_harm: pause}
experiments:
  - {key: live, layer: page, slots: [], state: running, metrics: [{key: orders, shared: true}], treatments: &two [{key: a, control: true, weight: 1}, {key: b, weight: 1}]}
  - {key: plain, layer: page, treatments: *two}
`

// TestSharedMetrics follows a shared metric from a manifest through the API and PostgreSQL into runs. A run keeps the
// metric version with which it started.
func TestSharedMetrics(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c, err := client.New([]string{apitest.Serve(t, apitest.NewDB(t)).URL}, nil)
	must(nil, err)
	apply := func(kind, want string) {
		t.Helper()
		set, wrong := manifest.Parse("shop.yaml", fmt.Appendf(nil, sharing, kind), nil)
		steps, err := manifest.Plan(ctx, c, set)
		must(nil, err)
		var did []string
		for _, s := range steps {
			must(s.Take(ctx))
			did = append(did, s.What)
		}
		if got := strings.Join(did, ", "); got != want || len(wrong) > 0 {
			t.Fatalf("steps: %s, want %s; %v", got, want, wrong)
		}
	}
	wantMetrics := func(key, want string) client.Experiment {
		t.Helper()
		e, err := c.Experiment(ctx, key)
		must(nil, err)
		var got []string
		for _, m := range e.Metrics {
			got = append(got, strings.TrimSpace(fmt.Sprint(m.Title(), " ", m.Kind, " ", m.SharedVersion, " ", m.OnHarm)))
		}
		if strings.Join(got, ", ") != want {
			t.Fatalf("%s has %q, want %s", key, got, want)
		}
		return e
	}
	wantRefused := func(field string) func(any, error) {
		return func(_ any, err error) {
			t.Helper()
			if p, ok := errors.AsType[*client.Problem](err); !ok || p.Field != field {
				t.Errorf("%v, want a refusal of %s", err, field)
			}
		}
	}

	apply("conversion", "create layer page, create metric orders, create metric returns, create experiment live, start experiment live, create experiment plain")
	apply("conversion", "")
	live := wantMetrics("live", "Orders conversion 1, returns count 1 pause")
	wantMetrics("plain", "conversion conversion 0, sales_per_unit sales 0, returns count 1 pause")
	draft := live.Definition
	draft.Key, draft.Metrics = "draft", []client.Metric{{Key: "orders", Shared: true}}
	must(c.CreateExperiment(ctx, draft))
	must(c.CreateExperiment(ctx, draft)) // This simulates a retry after a lost response.

	apply("count", "change metric orders")
	live.Description = "An edit takes no newer definition"
	must(c.ReviseExperiment(ctx, live.Definition, live.Version))
	live = wantMetrics("live", "Orders conversion 1, returns count 1 pause")
	must(c.MoveExperiment(ctx, "draft", client.Start, 0))
	wantMetrics("draft", "Orders count 2, returns count 1 pause")
	must(c.MoveExperiment(ctx, "live", client.NewRun, live.Version))
	live = wantMetrics("live", "Orders count 2, returns count 1 pause")
	first, err := c.ReportWith(ctx, "live", content.Settings{Run: 1})
	if err != nil || first.Metrics[0].Kind != experiment.MetricConversion {
		t.Errorf("the report of the previous run has the metrics %+v: %v", first.Metrics, err)
	}

	live.Metrics[0].Event = "view"
	wantRefused("metrics[0].shared")(c.ReviseExperiment(ctx, live.Definition, live.Version))
	live.Metrics[0] = client.Metric{Key: "odres", Shared: true}
	wantRefused("metrics[0].shared")(c.ReviseExperiment(ctx, live.Definition, live.Version))
	orders := client.SharedMetric{Metric: client.Metric{Key: "orders", Kind: experiment.MetricSales, Event: "view"}}
	wantRefused("event")(c.SharedMetrics().Put(ctx, orders, 0))

	// A deleted shared metric stays in the runs that use it, and its version numbers are not reused.
	must(nil, c.SharedMetrics().Delete(ctx, "orders", 2))
	live.Metrics[0] = client.Metric{Key: "orders", Shared: true}
	must(c.ReviseExperiment(ctx, live.Definition, live.Version))
	live = wantMetrics("live", "Orders count 2, returns count 1 pause")
	orders.Event = "purchase"
	must(c.SharedMetrics().Put(ctx, orders, 0))
	live.Metrics[0].SharedVersion = 4
	must(c.ReviseExperiment(ctx, live.Definition, live.Version))
	wantMetrics("live", "orders sales 4, returns count 1 pause")
}
