package api_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
)

// TestDeliveryOrder delivers the same random actions to two clusters: in order, and delayed and duplicated through two nodes.
// Both clusters must have the same results. XPD_SEED sets the first seed, and XPD_SEEDS the number of seeds.
func TestDeliveryOrder(t *testing.T) {
	t.Parallel()
	for i := range numberFromEnv("XPD_SEEDS", 3) {
		seed := numberFromEnv("XPD_SEED", 1) + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			random, begin := rand.New(rand.NewPCG(seed, 72)), time.Now().Add(-24*time.Hour).Truncate(time.Hour)
			deliveries := disorder(random, generateActions(random, begin.Add(time.Hour), 140))
			var options []func(*api.Options)
			if seed%3 == 0 {
				options = append(options, apitest.WithEngine(t))
			}
			inOrder, disordered := newDeliveryCluster(t, begin), newDeliveryCluster(t, begin, options...)
			for _, d := range restoreOrder(deliveries) {
				inOrder.deliver(d)
			}
			for i, d := range deliveries {
				if disordered.deliver(d); i == len(deliveries)/2 {
					disordered.call(0, http.MethodGet, reportPath, "", nil) // The columnar copy must apply the later deliveries as changes.
				}
			}
			if diff := cmp.Diff(inOrder.readResults(), disordered.readResults()); diff != "" {
				t.Errorf("results (-in order +disordered):\n%s", diff)
				for _, d := range deliveries {
					t.Logf("%s: %s of %s at %s %s", d.arrivesAt.Sub(begin), d.kind, d.id, d.at.Sub(begin), d.fields)
				}
			}
		})
	}
}

func numberFromEnv(name string, fallback uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv(name), 10, 64); err == nil {
		return n
	}
	return fallback
}

const reportPath = "/v1/experiments/button/report?afresh=1"

// deliveryCluster is two nodes with a running experiment. The deliveries set the nodes' clock.
type deliveryCluster struct {
	t       *testing.T
	pool    *pgxpool.Pool
	nodes   []apitest.Server
	now     atomic.Pointer[time.Time]
	buckets map[string]experiment.Given // the treatment that local evaluation gives to each ID
}

// newDeliveryCluster applies the options to the first node, which computes the reports.
func newDeliveryCluster(t *testing.T, begin time.Time, options ...func(*api.Options)) *deliveryCluster {
	t.Helper()
	c := &deliveryCluster{t: t, pool: apitest.NewDB(t), buckets: map[string]experiment.Given{}}
	c.now.Store(&begin)
	useClock := func(o *api.Options) { o.Now = func() time.Time { return *c.now.Load() } }
	c.startExperiment(apitest.Serve(t, c.pool, useClock))
	c.nodes = []apitest.Server{apitest.Serve(t, c.pool, append(options, useClock)...), apitest.Serve(t, c.pool, useClock)}
	for no, end := range []bool{false, true} { // Nodes expect late assignments once an SDK has had a lease.
		c.call(0, http.MethodPut, "/v1/leases/"+eventID(1), fmt.Sprintf(`{"form":4,"name":"edge","seconds":60,"no":%d,"end":%t}`, no+1, end), nil)
	}
	for person := range people {
		for _, id := range idsOf(person) {
			var e wire.Explanation
			c.call(0, http.MethodPost, "/v1/experiments/button/explain", `{"unit":`+unitJSON(id)+`}`, &e)
			c.buckets[id] = experiment.Given{Experiment: "button", Run: 1, Treatment: e.Decision.Treatment, Version: e.Decision.Version}
		}
	}
	return c
}

// startExperiment starts the experiment with a fixed salt, which only nodes that start later use.
func (c *deliveryCluster) startExperiment(node apitest.Server) {
	ctx, phone := c.t.Context(), &experiment.Conditions{"device": experiment.StringValue("phone")}
	_, err := node.Store.CreateLayer(ctx, experiment.Layer{Key: "shop", UnitType: "user"})
	testkit.NoError(c.t, err)
	_, err = node.Store.CreateExperiment(ctx, experiment.Definition{
		Key: "button", Layer: "shop", Slots: []experiment.SlotRange{{From: 0, To: 10_000}},
		Treatments: []experiment.Treatment{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}},
		Metrics: []experiment.Metric{
			{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"},
			{Key: "phone_sales", Kind: experiment.MetricSales, Event: "purchase", Where: phone},
			{Key: "bought_soon", Kind: experiment.MetricConversion, Event: "purchase", Window: &experiment.Window{ToHours: 0.25}},
			{Key: "clicks", Kind: experiment.MetricMean, Event: "click"},
		},
	})
	testkit.NoError(c.t, err)
	_, err = node.Store.MoveExperiment(ctx, "button", experiment.StateRunning, 0)
	testkit.NoError(c.t, err)
	_, err = c.pool.Exec(ctx, `UPDATE run SET salt = 'the same buckets'`)
	testkit.NoError(c.t, err)
}

func unitJSON(id string) string { return fmt.Sprintf(`{"type":"user","id":%q}`, id) }

// call sends a request to a node, and decodes the response into out unless out is nil.
func (c *deliveryCluster) call(node int, method, path, body string, out any) {
	c.t.Helper()
	r, w := httptest.NewRequestWithContext(c.t.Context(), method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	if c.nodes[node].Routes.ServeHTTP(w, r); w.Code != http.StatusOK || strings.Contains(w.Body.String(), `"result":"rejected"`) {
		c.t.Fatalf("%s %s %s = %d %s", method, path, body, w.Code, w.Body)
	}
	if out != nil {
		testkit.NoError(c.t, json.Unmarshal(w.Body.Bytes(), out))
	}
}

// deliver sends the request for an action, as an SDK or an edge does.
func (c *deliveryCluster) deliver(d delivery) {
	c.t.Helper()
	c.now.Store(&d.arrivesAt)
	post := func(path, format string, args ...any) {
		c.call(d.node, http.MethodPost, path, fmt.Sprintf(format, args...), nil)
	}
	local := func(t time.Time) string { return t.Add(d.skew).Format(time.RFC3339Nano) }
	at, sentAt := d.at.Format(time.RFC3339Nano), local(d.arrivesAt.Add(-d.latency))
	switch d.kind {
	case assigned:
		given, err := json.Marshal(c.buckets[d.id])
		testkit.NoError(c.t, err)
		post("/v1/decisions", `{"decisions":[{"unit":%s,"at":%q,"treatments":[%s]}]}`, unitJSON(d.id), at, given)
	case exposed:
		post("/v1/exposures", `{"unit":%s,"experiments":["button"],"exposed_at":%q,"sent_at":%q}`, unitJSON(d.id), local(d.at), sentAt)
	case tracked:
		fields := fmt.Sprintf(`%s,"occurred_at":%q,"created_at":%q`, d.fields, local(d.occurredAt), local(d.at))
		post("/v1/events", `{"events":[%s],"sent_at":%q}`, event(d.eventID, d.id, fields), sentAt)
	case merged:
		post("/v1/aliases", `{"from":%s,"to":%s,"merged_at":%q}`, unitJSON(idsOf(d.person)[0]), unitJSON(idsOf(d.person)[1]), at)
	case erased:
		c.call(d.node, http.MethodDelete, "/v1/units/user/"+d.id, "", nil)
	}
}

// readResults returns the reports, and the stored data that identifies users.
func (c *deliveryCluster) readResults() map[string]any {
	c.t.Helper()
	c.now.Store(new(time.Now().Truncate(time.Hour).Add(2 * time.Hour)))
	var r report.Report
	if c.call(0, http.MethodGet, reportPath, "", &r); r.Exposed() == 0 || r.Metrics[0].LeftOut.Corrected == 0 {
		c.t.Errorf("the report has no exposures or no corrections, so the comparison proves little: %+v", r)
	}
	results := map[string]any{}
	for _, path := range []string{reportPath, reportPath + "&conflicting=1&by=device"} {
		var all map[string]any
		c.call(0, http.MethodGet, path, "", &all)
		for _, name := range []string{"generated_at", "watermark", "engine"} {
			delete(all, name)
		}
		results[path] = all
	}
	var identified []string
	testkit.NoError(c.t, c.pool.QueryRow(c.t.Context(), `
SELECT ARRAY(SELECT concat_ws(' ', u.id, e.id, e.occurred_at) FROM unit u LEFT JOIN event e ON e.unit_key = u.key ORDER BY 1)`).Scan(&identified))
	results["units and their events"] = identified
	return results
}
