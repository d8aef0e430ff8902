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
)

// node is a real one, behind a door that can be shut.
type node struct {
	apitest.Server

	t    *testing.T
	shut atomic.Bool
	c    *client.Client // through the door
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func serve(t *testing.T) *node {
	t.Helper()
	n := &node{t: t, Server: apitest.Serve(t, apitest.NewDB(t))}
	door := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if n.shut.Load() {
			panic(http.ErrAbortHandler)
		}
		n.Routes.ServeHTTP(w, r)
	}))
	t.Cleanup(door.Close)
	var err error
	n.c, err = client.New([]string{door.URL}, nil)
	check(t, err)
	n.start("button", "user", `"treatments":[{"key":"a","control":true,"weight":1,"values":{"columns":4.0,"share":0.5,"fast":true}},
		{"key":"b","weight":1,"values":{"columns":3,"share":2,"fast":false}}]`)
	n.start("gift", "user", `"eligible":"country == \"DE\" && age >= 18 && \"tea\" in likes",
		"treatments":[{"key":"none","control":true,"weight":1},{"key":"tea","weight":1,"values":{"present":"tea"}}]`)
	n.start("seats", "company", `"treatments":[{"key":"few","control":true,"weight":1},{"key":"many","weight":1}]`)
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

func (n *node) start(key, unitType, rest string) {
	n.t.Helper()
	n.post("/v1/layers", fmt.Sprintf(`{"key":%q,"unit_type":%q}`, key, unitType))
	n.post("/v1/experiments", fmt.Sprintf(`{"key":%q,"layer":%[1]q,"slots":[{"from":0,"to":10000}],%s}`, key, rest))
	n.post("/v1/experiments/"+key+"/start", "")
}

func (n *node) provider(o local.Options) *provider.Provider {
	o.Logger, o.Timeout = slog.New(slog.DiscardHandler), time.Minute // a busy machine must not make a test fail
	p := provider.New(n.c, o)
	n.t.Cleanup(func() {
		n.shut.Store(false)
		p.Shutdown()
	})
	return p
}

func sdk(t *testing.T, name string, p openfeature.FeatureProvider) *openfeature.Client {
	t.Helper()
	check(t, openfeature.SetNamedProviderWithContextAndWait(patient(t), t.Name()+name, p))
	return openfeature.NewClient(t.Name() + name)
}

func said[T any](d openfeature.GenericEvaluationDetails[T], _ error) string {
	if d.ErrorCode != "" {
		return fmt.Sprint(d.Value, " ", d.ErrorCode)
	}
	return fmt.Sprint(d.Value, " ", d.Reason, " ", d.Variant, " ", d.FlagMetadata)
}

func TestProvider_answersAsNodesDo(t *testing.T) {
	t.Parallel()
	n, ctx := serve(t), t.Context()
	here, there := sdk(t, "here", n.provider(local.Options{})), sdk(t, "there", ofrep.NewProvider(n.URL, ofrep.WithTimeout(time.Minute)))
	all := func(c *openfeature.Client, who openfeature.EvaluationContext) string {
		return strings.Join([]string{
			said(c.StringValueDetails(ctx, "button", "x", who)), said(c.StringValueDetails(ctx, "present", "x", who)),
			said(c.StringValueDetails(ctx, "seats", "x", who)), said(c.StringValueDetails(ctx, "unknown", "x", who)),
			said(c.IntValueDetails(ctx, "columns", 9, who)), said(c.IntValueDetails(ctx, "share", 9, who)),
			said(c.FloatValueDetails(ctx, "share", 9, who)), said(c.ObjectValueDetails(ctx, "fast", nil, who)),
			said(c.BooleanValueDetails(ctx, "fast", false, who)), said(c.BooleanValueDetails(ctx, "button", true, who)),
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
		first, second, who := here, there, openfeature.NewEvaluationContext(id, attributes)
		if i%2 == 0 {
			first, second = there, here
		}
		a, b := all(first, who), all(second, who)
		if a != b {
			t.Errorf("%s has\n%s\nand then\n%s", id, a, b)
		}
		seen.WriteString(a)
	}
	for _, want := range []string{"tea SPLIT tea", "x DISABLED none", "not_eligible", "4 SPLIT a", "2 SPLIT b", "many", "TYPE_MISMATCH", "FLAG_NOT_FOUND", "TARGETING_KEY_MISSING"} {
		if !strings.Contains(seen.String(), want) {
			t.Errorf("nobody has %s", want)
		}
	}
}

func TestProvider_flushesOnShutdown(t *testing.T) {
	t.Parallel()
	n, ctx := serve(t), t.Context()
	p := n.provider(local.Options{})
	c := sdk(t, "", p)
	ann := openfeature.NewEvaluationContext("ann", map[string]any{"odd": math.NaN()})
	got := map[string]string{
		"ann": c.String(ctx, "button", "", ann),
		"bob": c.String(ctx, "button", "", openfeature.NewEvaluationContext("bob", map[string]any{"xpd.exposure": false})),
	}
	c.Track(ctx, "purchase", ann, openfeature.NewTrackingEventDetails(2).Add("items_total", 1999).Add("currency", "EUR").Add("device", "phone").Add("cart", []int{1}))
	c.Track(ctx, "purchase", ann, openfeature.NewTrackingEventDetails(0).Add("items_total", 19.99).Add("currency", "EUR"))
	check(t, p.ShutdownWithContext(patient(t)))

	for id, want := range map[string]string{"ann": "exposed true [purchase 2 1999 EUR map[device:{phone}]]", "bob": "exposed false []"} {
		h, err := n.c.UnitHistory(ctx, client.Unit{Type: "user", ID: id})
		check(t, err)
		if len(h.Assignments) != 1 || h.Assignments[0].Treatment != got[id] {
			t.Fatalf("%s was told %q, and has %+v", id, got[id], h.Assignments)
		}
		var events []string
		for _, e := range h.Events {
			events = append(events, fmt.Sprintln(e.Type, *e.Value, *e.ItemsTotal, e.Currency, e.Properties))
		}
		if got := strings.ReplaceAll(fmt.Sprintln("exposed", h.Assignments[0].ExposedAt != nil, events), "\n", ""); got != want {
			t.Errorf("%s: %s, want %s", id, got, want)
		}
	}
	if got := said(c.StringValueDetails(ctx, "button", "x", ann)); got != "x PROVIDER_NOT_READY" {
		t.Errorf("afterwards: %s", got)
	}
}

// A shop that starts while xpd is away has its defaults, and needs no restart.
func TestProvider_emitsStatusEvents(t *testing.T) {
	t.Parallel()
	n, ctx := serve(t), patient(t)
	p := n.provider(local.Options{Lease: 2 * time.Second})
	hears := func(want openfeature.EventType) {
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
	n.shut.Store(true)
	soon, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if err := p.InitWithContext(soon, openfeature.EvaluationContext{}); err == nil {
		t.Fatal("it is ready without a node")
	}
	p.Track(ctx, "purchase", openfeature.NewEvaluationContext("eve", nil),
		openfeature.NewTrackingEventDetails(0).Add("items_total", 5).Add("currency", "EUR").Add("order_id", 4711))
	n.shut.Store(false)
	hears(openfeature.ProviderReady)

	n.post("/v1/experiments/button/stop", "{}")
	hears(openfeature.ProviderConfigChange)
	if got := p.StringEvaluation(ctx, "button", "x", openfeature.FlattenedContext{"targetingKey": "ann"}); got.Value != "x" || got.Reason != openfeature.DisabledReason {
		t.Errorf("after the stop: %+v", got)
	}

	n.shut.Store(true)
	hears(openfeature.ProviderStale)
	n.shut.Store(false)
	hears(openfeature.ProviderReady)

	check(t, p.ShutdownWithContext(ctx))
	if h, err := n.c.UnitHistory(ctx, client.Unit{Type: "user", ID: "eve"}); err != nil || len(h.Events) != 1 || h.Events[0].OrderID != "4711" {
		t.Errorf("of a purchase before it was ready there is %+v, %v", h.Events, err)
	}
}

func patient(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}
