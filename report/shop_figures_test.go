package report_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/httpapi"
	"github.com/xpd-platform/xpd/stats"
)

// shopFigures holds the results in expected.json as of one point in time, except the daily results.
type shopFigures struct {
	AsOf        *time.Time `json:"as_of"`
	Experiments map[string]struct {
		Conflicting int64 `json:"units_conflicting"`
		SRM         struct {
			Chi2 float64
			P    float64 `json:"p_value"`
		}
		Treatments map[string]struct {
			Units        int64
			Purchasing   int64   `json:"purchasing_units"`
			Rate         float64 `json:"conversion_rate"`
			Mean         float64 `json:"sales_per_unit_mean"`
			Variance     float64 `json:"sales_per_unit_var"`
			OrderValue   float64 `json:"average_order_value"`
			Funnel       []int64
			FunnelWindow []int64 `json:"funnel_window"`
			Retention    struct{ Eligible, Retained int64 }
		}
		Segments    [][5]any `json:"segments_device"`
		Comparisons map[string]struct {
			Conversion struct {
				Diff, Z  float64
				P        float64    `json:"p_value"`
				Newcombe [2]float64 `json:"newcombe_ci"`
			}
			Sales   shopTest `json:"sales_per_unit"`
			Order   shopTest `json:"average_order_value"`
			Session shopTest `json:"purchases_per_session"`
			Adjust  struct {
				shopTest

				Reduction float64 `json:"variance_reduction"`
			} `json:"sales_per_unit_cuped"`
		} `json:"comparisons_vs_control"`
	}
}

type shopTest struct {
	Diff, T, DF, Lift float64
	P                 float64 `json:"p_value"`
	CI                [2]float64
	LiftCI            [2]float64 `json:"lift_ci"`
}

func shopMetrics() []experiment.Metric {
	steps := experiment.Steps{"view", "add_to_cart", "checkout"}
	return []experiment.Metric{
		{Key: "conversion", Kind: experiment.MetricConversion, Event: "purchase"},
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"},
		{Key: "order_value", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase"},
		{Key: "per_session", Kind: experiment.MetricCount, Event: "purchase", Per: "session"},
		{Key: "adjusted", Kind: experiment.MetricSales, Event: "purchase", BaselineDays: 14},
		{Key: "funnel", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &steps},
		{Key: "quick_funnel", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &steps, Window: &experiment.Window{ToHours: 24}},
		{Key: "retention", Kind: experiment.MetricRetention, Event: "session", Window: &experiment.Window{FromHours: 7 * 24, ToHours: 8 * 24}},
	}
}

// loadShopSessions returns the sessions of the reference log as events with a device property.
func loadShopSessions(t *testing.T) []experiment.Event {
	t.Helper()
	var out []experiment.Event
	for _, row := range readCSV(t, "sessions.csv") {
		out = append(out, experiment.Event{
			ID: experiment.EventID(uuid.NewSHA1(uuid.NameSpaceOID, []byte(row["session_id"]))), Unit: unit(row["unit_id"]),
			Type: "session", OccurredAt: parseTime(t, row["started_at"]),
			Properties: map[string]experiment.Value{"device": experiment.StringValue(row["device"])},
		})
	}
	return out
}

// Every result from the API must match the results of two independent implementations, both at the end of the reference log and as of an
// earlier time.
func TestReport_everyFigure(t *testing.T) {
	t.Parallel()
	rows := loadShopAssignments(t)
	text, err := os.ReadFile(filepath.Join(shop, "expected.json"))
	if err != nil {
		t.Fatal(err)
	}
	var want struct {
		Full shopFigures
		AsOf shopFigures `json:"as_of"`
	}
	if err := json.Unmarshal(text, &want); err != nil {
		t.Fatal(err)
	}
	f := newFixture(t)
	f.createDraft(t, shopMetrics(), map[string]int{"control": 50, "banner_red": 25, "banner_blue": 25}, "control", "banner_red", "banner_blue")
	f.startExperiment(t)
	if _, err := f.ImportAssignments(t.Context(), experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true, Rows: rows}); err != nil {
		t.Fatal(err)
	}
	events := append(loadShopEvents(t), loadShopSessions(t)...)
	if _, err := f.ImportEvents(t.Context(), events); err != nil {
		t.Fatal(err)
	}
	f.backdateArrivals(t)
	for name, figures := range map[string]shopFigures{"full": want.Full, "as of": want.AsOf} {
		q := url.Values{"tolerance_seconds": {"0"}, "by": {"device"}}
		if figures.AsOf != nil {
			q.Set("as_of", figures.AsOf.Format(time.RFC3339Nano))
		}
		checkShop(t, name, f.fetchReport(t, q), figures)
	}
}

// backdateArrivals replaces the import time of events and assignments with their original arrival time.
func (f fixture) backdateArrivals(t *testing.T) {
	t.Helper()
	ids, ats := []uuid.UUID{}, []time.Time{}
	seen := map[string]bool{}
	for file, columns := range map[string][2]string{"events.csv": {"event_id", "received_at"}, "sessions.csv": {"session_id", "started_at"}} {
		for _, row := range readCSV(t, file) {
			if id := row[columns[0]]; !seen[id] {
				seen[id] = true
				ids, ats = append(ids, uuid.NewSHA1(uuid.NameSpaceOID, []byte(id))), append(ats, parseTime(t, row[columns[1]]))
			}
		}
	}
	if _, err := f.pool.Exec(t.Context(), `
UPDATE event e SET received_at = r.at FROM unnest($1::uuid[], $2::timestamptz[]) r (id, at) WHERE e.id = r.id`, ids, ats); err != nil {
		t.Fatal(err)
	}
	if _, err := f.pool.Exec(t.Context(), notImportedSQL); err != nil {
		t.Fatal(err)
	}
}

// notImportedSQL clears the import times, so that as-of reports include assignments and exposures from their own timestamps.
const notImportedSQL = `
UPDATE assignment SET imported_at = NULL; UPDATE exposure SET imported_at = NULL; UPDATE assignment_conflict SET imported_at = NULL`

// fetchReport requests the report through the HTTP API.
func (f fixture) fetchReport(t *testing.T, q url.Values) content.Report {
	t.Helper()
	router := chi.NewRouter()
	logger := slog.New(slog.DiscardHandler)
	guard := access.New(access.Options{Logger: logger, Registry: prometheus.NewRegistry()})
	httpapi.Table(httpapi.Options{Reports: f.Reporter, Guard: guard, Logger: logger}).Mount(router)
	w := httptest.NewRecorder()
	router.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/experiments/button/report?"+q.Encode(), nil))
	var r content.Report
	if err := json.Unmarshal(w.Body.Bytes(), &r); err != nil || w.Code != http.StatusOK {
		t.Fatalf("%d %s: %v", w.Code, w.Body, err)
	}
	return r
}

func checkShop(t *testing.T, at string, r content.Report, figures shopFigures) {
	t.Helper()
	t.Log("figures:", at)
	want := figures.Experiments["exp_banner"]
	checkNear(t, "chi-square", r.SRM.Statistic, want.SRM.Chi2)
	checkNear(t, "p of the SRM check", r.SRM.P, want.SRM.P)
	by := map[string]map[string]report.Result{}
	for _, m := range r.Metrics {
		by[m.Metric] = map[string]report.Result{}
		for _, result := range m.Results {
			by[m.Metric][result.Treatment] = result
		}
	}
	for name, w := range want.Treatments {
		if got := by["conversion"][name]; got.Units != w.Units || got.Converted != w.Purchasing {
			t.Errorf("%s: %d of %d units converted, want %d of %d", name, got.Converted, got.Units, w.Purchasing, w.Units)
		}
		checkNear(t, name+" rate", by["conversion"][name].Value, w.Rate)
		checkNear(t, name+" mean", by["sales"][name].Value, 100*w.Mean)
		checkNear(t, name+" variance", by["sales"][name].Variance, 1e4*w.Variance)
		checkNear(t, name+" order value", by["order_value"][name].Value, 100*w.OrderValue)
		if diff := cmp.Diff([][]int64{w.Funnel, w.FunnelWindow}, [][]int64{by["funnel"][name].Steps, by["quick_funnel"][name].Steps}); diff != "" {
			t.Errorf("%s: steps (-want +got):\n%s", name, diff)
		}
		if got := by["retention"][name]; got.Units != w.Retention.Eligible || got.Converted != w.Retention.Retained {
			t.Errorf("%s: %d of %d units were retained, want %d of %d", name, got.Converted, got.Units, w.Retention.Retained, w.Retention.Eligible)
		}
	}
	for name, w := range want.Comparisons {
		conversion := by["conversion"][name].Comparison
		checkNear(t, name+" difference of rates", conversion.Difference.Estimate, w.Conversion.Diff)
		checkNear(t, name+" z", conversion.Statistic, w.Conversion.Z)
		checkNear(t, name+" p of z", conversion.P, w.Conversion.P)
		checkInterval(t, name+" rates", conversion.Difference.Interval, w.Conversion.Newcombe, 1)
		sales := by["sales"][name].Comparison
		checkTestResult(t, name+" sales", sales.Difference, sales.P, w.Sales, 100)
		checkNear(t, name+" t", sales.Statistic, w.Sales.T)
		checkNear(t, name+" df", sales.DF, w.Sales.DF)
		for metric, test := range map[string]shopTest{"order_value": w.Order, "per_session": w.Session} {
			scale := map[string]float64{"order_value": 100, "per_session": 1}[metric]
			c := by[metric][name].Comparison
			checkTestResult(t, name+" "+metric, c.Difference, c.P, test, scale)
			checkNear(t, name+" lift of "+metric, c.Lift.Estimate, test.Lift)
			checkInterval(t, name+" lift of "+metric, c.Lift.Interval, test.LiftCI, 1)
		}
		adjusted := by["adjusted"][name].Comparison.Adjusted
		checkTestResult(t, name+" adjusted sales", adjusted.Difference, adjusted.P, w.Adjust.shopTest, 100)
		checkNear(t, name+" reduction", adjusted.Reduction, w.Adjust.Reduction)
	}
	checkDevices(t, r, want.Segments)
}

func checkTestResult(t *testing.T, what string, got stats.Effect, p stats.Number, want shopTest, scale float64) {
	t.Helper()
	checkNear(t, what+", difference", got.Estimate, scale*want.Diff)
	checkNear(t, what+", p", p, want.P)
	checkInterval(t, what, got.Interval, want.CI, scale)
}

// checkDevices compares rows of device, treatment, units, purchasing units and sales.
func checkDevices(t *testing.T, r content.Report, want [][5]any) {
	t.Helper()
	found := 0
	for _, s := range r.Segments {
		for i, result := range s.Metrics[0].Results {
			for _, row := range want {
				if row[0] != s.Segment || row[1] != result.Treatment {
					continue
				}
				found++
				if float64(result.Units) != row[2] || float64(result.Converted) != row[3] {
					t.Errorf("%s, %s: %d of %d units, want %v of %v", s.Segment, result.Treatment, result.Converted, result.Units, row[3], row[2])
				}
				sales := s.Metrics[1].Results[i]
				checkNear(t, s.Segment+" "+result.Treatment, sales.Value, float64(*parseCents(t, row[4].(string)))/float64(result.Units))
			}
		}
	}
	if found != len(want) || found == 0 {
		t.Errorf("%d of %d segments are in the report", found, len(want))
	}
}
