package provider_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/open-feature/go-sdk/openfeature"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/client/local/provider"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestProvider_withClienttest(t *testing.T) {
	t.Parallel()
	s, ctx := clienttest.New(), t.Context()
	ann, acme := client.Unit{Type: "user", ID: "ann"}, client.Unit{Type: "company", ID: "acme"}
	s.Assign("checkout", "short", map[string]any{"button": "green"})
	p := provider.New(s.Client(client.Options{}), local.Options{Logger: slog.New(slog.DiscardHandler)})
	c := newSDKClient(t, "", p)
	s.Assign("plans", "large", map[string]any{"seats": 50}, acme) // after the provider has started
	who := openfeature.NewEvaluationContext("ann", map[string]any{"company": "acme"})
	got := fmt.Sprintln(c.String(ctx, "checkout", "", who), c.String(ctx, "button", "", who), c.Int(ctx, "seats", 0, who))
	if got != "short green 50\n" {
		t.Errorf("the flags are %s, want short green 50", got)
	}
	s.SetFlag("search", true, ann)
	s.SetFlag("button", "gray")
	if got := fmt.Sprintln(c.Boolean(ctx, "search", false, who), c.String(ctx, "button", "", who)); got != "true green\n" {
		t.Errorf("the feature flags are %s, want true and the treatment's green", got)
	}
	testkit.NoError(t, p.Client().Flush(ctx))
	if !s.Exposed(ann, "checkout") || !s.Exposed(acme, "plans") {
		t.Error("an exposure is missing")
	}
	s.SetDown(true)
	if got := c.String(ctx, "button", "default", who); got != "green" {
		t.Errorf("in an outage, a cached unit gets %s, want green", got)
	}
	s.SetDown(false)
	testkit.NoError(t, p.ShutdownWithContext(contextWithTimeout(t)))
}

func TestProvider_jsonValues(t *testing.T) {
	t.Parallel()
	s, ctx := clienttest.New(), t.Context()
	ann, bob := client.Unit{Type: "user", ID: "ann"}, client.Unit{Type: "user", ID: "bob"}
	s.Assign("menus", "long", map[string]any{"menu": map[string]any{"ids": []int64{2, 1<<53 + 1}}})
	p := provider.New(s.Client(client.Options{}), local.Options{Logger: slog.New(slog.DiscardHandler)})
	c := newSDKClient(t, "", p)
	for range 2 {
		got, _ := c.Object(ctx, "menu", nil, openfeature.NewEvaluationContext(ann.ID, nil)).(map[string]any)
		if diff := cmp.Diff(map[string]any{"ids": []any{2.0, json.Number("9007199254740993")}}, got); diff != "" {
			t.Errorf("the value (-want +got):\n%s", diff)
		}
		clear(got) // This must not change the cached value.
	}
	c.String(ctx, "menu", "fallback", openfeature.NewEvaluationContext(bob.ID, nil))
	testkit.NoError(t, p.ShutdownWithContext(contextWithTimeout(t)))
	if !s.Exposed(ann, "menus") || s.Exposed(bob, "menus") {
		t.Error("want an exposure only for the user who got the value")
	}
}

func TestTrack_acceptsUsualOpenFeatureCalls(t *testing.T) {
	t.Parallel()
	s, ctx := clienttest.New(), t.Context()
	p := provider.New(s.Client(client.Options{}), local.Options{Logger: slog.New(slog.DiscardHandler)})
	c, details := newSDKClient(t, "", p), openfeature.NewTrackingEventDetails
	for _, call := range []struct {
		user    string
		details openfeature.TrackingEventDetails
	}{
		{"ann", details(19.99).Add("currency", "EUR")},
		{"ann", details(500).Add("currencyCode", "JPY")},
		{"ann", details(1).Add("currency", "EUR").Add("id", "A-17")},
		{"ann", details(1).Add("currency", "EUR").Add("id", "A-17")}, // a retry
		{"bob", details(2).Add("currency", "EUR").Add("id", "A-17")},
		{"bob", details(3).Add("currency", "EUR").Add("id", 4711)},
		{"bob", details(4)}, // an amount without a currency is invalid
		{"bob", details(1e300).Add("currency", "EUR")},
	} {
		c.Track(ctx, "purchase", openfeature.NewEvaluationContext(call.user, nil), call.details)
	}
	testkit.NoError(t, p.ShutdownWithContext(contextWithTimeout(t)))
	var got []string
	for _, e := range s.Events() {
		got = append(got, fmt.Sprint(e.Unit.ID, " ", *e.ItemsTotal, " ", e.Currency))
	}
	if diff := cmp.Diff([]string{"ann 1999 EUR", "ann 500 JPY", "ann 100 EUR", "bob 200 EUR", "bob 300 EUR"}, got); diff != "" {
		t.Errorf("stored purchases (-want +got):\n%s", diff)
	}
}
