package provider_test

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/open-feature/go-sdk-contrib/providers/ofrep"
	"github.com/open-feature/go-sdk/openfeature"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/client/local/provider"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// node is a real xpd node behind a proxy. While down is set, the proxy aborts all requests.
type node struct {
	apitest.Server

	t    *testing.T
	down atomic.Bool
	c    *client.Client // This client connects through the proxy.
}

func serve(t *testing.T) *node {
	t.Helper()
	n := &node{t: t, Server: apitest.Serve(t, apitest.NewDB(t))}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if n.down.Load() {
			panic(http.ErrAbortHandler)
		}
		n.Routes.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	var err error
	n.c, err = client.New([]string{proxy.URL}, nil)
	testkit.NoError(t, err)
	n.startExperiment("button", "user", `"treatments":[{"key":"a","control":true,"weight":1,"values":{"columns":4.0,"share":0.5,"fast":true}},
		{"key":"b","weight":1,"values":{"columns":3,"share":2,"fast":false}}]`)
	n.startExperiment("gift", "user", `"eligible":"country == \"DE\" && age >= 18 && \"tea\" in likes",
		"treatments":[{"key":"none","control":true,"weight":1},{"key":"tea","weight":1,"values":{"present":"tea"}}]`)
	n.startExperiment("seats", "company", `"treatments":[{"key":"few","control":true,"weight":1},{"key":"many","weight":1}]`)
	return n
}

func (n *node) post(path, body string) {
	n.t.Helper()
	r, w := httptest.NewRequestWithContext(n.t.Context(), http.MethodPost, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	if n.Routes.ServeHTTP(w, r); w.Code >= 300 {
		n.t.Fatalf("%s: %d %s", path, w.Code, w.Body)
	}
}

func (n *node) startExperiment(key, unitType, rest string) {
	n.t.Helper()
	n.post("/v1/layers", fmt.Sprintf(`{"key":%q,"unit_type":%q}`, key, unitType))
	n.post("/v1/experiments", fmt.Sprintf(`{"key":%q,"layer":%[1]q,"slots":[{"from":0,"to":10000}],%s}`, key, rest))
	n.post("/v1/experiments/"+key+"/start", "")
}

func (n *node) newProvider(o local.Options) *provider.Provider {
	o.Logger, o.Timeout = slog.New(slog.DiscardHandler), time.Minute // a busy machine must not make a test fail
	p := provider.New(n.c, o)
	n.t.Cleanup(func() {
		n.down.Store(false)
		p.Shutdown()
	})
	return p
}

func newSDKClient(t *testing.T, name string, p openfeature.FeatureProvider) *openfeature.Client {
	t.Helper()
	testkit.NoError(t, openfeature.SetNamedProviderWithContextAndWait(contextWithTimeout(t), t.Name()+name, p))
	return openfeature.NewClient(t.Name() + name)
}

func formatDetails[T any](d openfeature.GenericEvaluationDetails[T], _ error) string {
	if d.ErrorCode != "" {
		return fmt.Sprint(d.Value, " ", d.ErrorCode)
	}
	return fmt.Sprint(d.Value, " ", d.Reason, " ", d.Variant, " ", d.FlagMetadata)
}

func TestProvider_answersAsNodesDo(t *testing.T) {
	t.Parallel()
	n, ctx := serve(t), t.Context()
	viaProvider, viaOFREP := newSDKClient(t, "here", n.newProvider(local.Options{})), newSDKClient(t, "there", ofrep.NewProvider(n.URL, ofrep.WithTimeout(time.Minute)))
	all := func(c *openfeature.Client, who openfeature.EvaluationContext) string {
		return strings.Join([]string{
			formatDetails(c.StringValueDetails(ctx, "button", "x", who)), formatDetails(c.StringValueDetails(ctx, "present", "x", who)),
			formatDetails(c.StringValueDetails(ctx, "seats", "x", who)), formatDetails(c.StringValueDetails(ctx, "unknown", "x", who)),
			formatDetails(c.IntValueDetails(ctx, "columns", 9, who)), formatDetails(c.IntValueDetails(ctx, "share", 9, who)),
			formatDetails(c.FloatValueDetails(ctx, "share", 9, who)), formatDetails(c.ObjectValueDetails(ctx, "fast", nil, who)),
			formatDetails(c.BooleanValueDetails(ctx, "fast", false, who)), formatDetails(c.BooleanValueDetails(ctx, "button", true, who)),
		}, "\n")
	}
	var seen strings.Builder
	for i := range 30 {
		id, attributes := fmt.Sprint("u", i), []map[string]any{
			{"country": "DE", "age": uint8(40), "likes": []string{"tea"}, "company": fmt.Sprint("c", i)},
			{"country": "DE", "age": 18.0, "likes": []any{1, "tea"}, "since": time.Unix(0, 0), "cart": map[string]int{"items": 2}, "company": i},
			{"country": "FR", "age": 40, "likes": nil},
		}[i%3]
		if i == 0 {
			id = ""
		}
		first, second, who := viaProvider, viaOFREP, openfeature.NewEvaluationContext(id, attributes)
		if i%2 == 0 {
			first, second = viaOFREP, viaProvider
		}
		a, b := all(first, who), all(second, who)
		if a != b {
			t.Errorf("%s has\n%s\nand then\n%s", id, a, b)
		}
		seen.WriteString(a)
	}
	for _, want := range []string{"tea SPLIT tea", "x DISABLED none", "not_eligible", "4 SPLIT a", "2 SPLIT b", "many", "TYPE_MISMATCH", "FLAG_NOT_FOUND", "TARGETING_KEY_MISSING"} {
		if !strings.Contains(seen.String(), want) {
			t.Errorf("no evaluation returned %s", want)
		}
	}
}

func TestProvider_flushesOnShutdown(t *testing.T) {
	t.Parallel()
	n, ctx := serve(t), t.Context()
	p := n.newProvider(local.Options{})
	c := newSDKClient(t, "", p)
	ann := openfeature.NewEvaluationContext("ann", map[string]any{"odd": math.NaN()})
	got := map[string]string{
		"ann": c.String(ctx, "button", "", ann),
		"bob": c.String(ctx, "button", "", openfeature.NewEvaluationContext("bob", map[string]any{"xpd.exposure": false})),
	}
	c.Track(ctx, "purchase", ann, openfeature.NewTrackingEventDetails(2).Add("items_total", 1999).Add("currency", "EUR").Add("device", "phone").Add("cart", []int{1}))
	c.Track(ctx, "purchase", ann, openfeature.NewTrackingEventDetails(0).Add("items_total", 19.99).Add("currency", "EUR"))
	testkit.NoError(t, p.ShutdownWithContext(contextWithTimeout(t)))

	for id, want := range map[string]string{"ann": "exposed true [purchase 2 1999 EUR map[device:{phone}]]", "bob": "exposed false []"} {
		h, err := n.c.UnitHistory(ctx, client.Unit{Type: "user", ID: id})
		testkit.NoError(t, err)
		if len(h.Assignments) != 1 || h.Assignments[0].Treatment != got[id] {
			t.Fatalf("%s received %q, but the stored assignments are %+v", id, got[id], h.Assignments)
		}
		var events []string
		for _, e := range h.Events {
			events = append(events, fmt.Sprintln(e.Type, *e.Value, *e.ItemsTotal, e.Currency, e.Properties))
		}
		if got := strings.ReplaceAll(fmt.Sprintln("exposed", h.Assignments[0].ExposedAt != nil, events), "\n", ""); got != want {
			t.Errorf("%s: %s, want %s", id, got, want)
		}
	}
	if got := formatDetails(c.StringValueDetails(ctx, "button", "x", ann)); got != "x PROVIDER_NOT_READY" {
		t.Errorf("after the shutdown: %s", got)
	}
}

// An application that starts while xpd is unreachable becomes ready without a restart. The provider also reports
// configuration changes and outages.
func TestProvider_emitsStatusEvents(t *testing.T) {
	t.Parallel()
	n, ctx := serve(t), contextWithTimeout(t)
	p := n.newProvider(local.Options{Lease: 2 * time.Second})
	waitForEvent := func(want openfeature.EventType) {
		t.Helper()
		for {
			select {
			case e := <-p.EventChannel():
				if e.EventType == want {
					return
				}
			case <-ctx.Done():
				t.Fatalf("no %s", want)
			}
		}
	}
	n.down.Store(true)
	soon, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if err := p.InitWithContext(soon, openfeature.EvaluationContext{}); err == nil {
		t.Fatal("the provider is ready without a node")
	}
	p.Track(ctx, "purchase", openfeature.NewEvaluationContext("eve", nil),
		openfeature.NewTrackingEventDetails(0).Add("items_total", 5).Add("currency", "EUR").Add("order_id", 4711))
	n.down.Store(false)
	waitForEvent(openfeature.ProviderReady)

	n.post("/v1/experiments/button/stop", "{}")
	waitForEvent(openfeature.ProviderConfigChange)
	if got := p.StringEvaluation(ctx, "button", "x", openfeature.FlattenedContext{"targetingKey": "ann"}); got.Value != "x" || got.Reason != openfeature.DisabledReason {
		t.Errorf("after the stop: %+v", got)
	}

	n.down.Store(true)
	waitForEvent(openfeature.ProviderStale)
	n.down.Store(false)
	waitForEvent(openfeature.ProviderReady)

	testkit.NoError(t, p.ShutdownWithContext(ctx))
	if h, err := n.c.UnitHistory(ctx, client.Unit{Type: "user", ID: "eve"}); err != nil || len(h.Events) != 1 || h.Events[0].OrderID != "4711" {
		t.Errorf("the purchase tracked before the provider was ready is stored as %+v, %v", h.Events, err)
	}
}

func contextWithTimeout(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}
