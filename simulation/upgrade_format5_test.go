package simulation_test

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
)

// storeFormat5 stores a JSON value, a flag with an experiment's position, a significance level, a creation stamp and an erasure.
// TestCompat_storedResults covers the final results of format 5, and TestCompat_storedOrders covers SQL tracking, query feeds and
// stored results.
func (f format2) storeFormat5(ctx context.Context) {
	f.t.Helper()
	for _, request := range []string{
		`PUT /v1/flags/teaser {"unit_type": "guest", "default": {"text": "Welcome", "links": []}}`,
		`POST /v1/layers {"key": "teaser", "unit_type": "guest"}`,
		`POST /v1/experiments {"key": "teaser_test", "layer": "teaser", "slots": [{"from": 0, "to": 10000}], "significance_level": 0.1, "treatments": [
			{"key": "old", "control": true, "weight": 1, "values": {"teaser": {"text": "Welcome", "links": []}}},
			{"key": "new", "weight": 1, "values": {"teaser": {"text": "Sale", "links": ["/sale"]}}}]}`,
		`PUT /v1/flags/teaser {"unit_type": "guest", "default": {"text": "Welcome", "links": []},
			"rules": [{"when": "plan == \"enterprise\"", "value": {"text": "Hello"}}, {"experiment": "teaser_test"}]}`,
		`POST /v1/experiments/teaser_test/start`,
		newLateVisit("stamped"),
		newLateVisit("erased"),
		`DELETE /v1/units/guest/erased`,
	} {
		f.send(ctx, request)
	}
}

// newLateVisit returns the request that records an event which a guest's application created an hour ago.
func newLateVisit(guest string) string {
	return fmt.Sprintf(`POST /v1/events?strict=1 {"events": [{"id": %q, "unit": {"type": "guest", "id": %q}, "type": "visit", "occurred_at": %q, "created_at": %[3]q}]}`,
		uuid.NewString(), guest, time.Now().Add(-time.Hour).Format(time.RFC3339))
}

// readFormat5 returns the node's responses about the stored objects. It also checks that the node discards an erased user's late data.
func (f format2) readFormat5(ctx context.Context) map[string]any {
	f.t.Helper()
	f.send(ctx, newLateVisit("erased"))
	if event := firstOf(f.send(ctx, "GET /v1/units/guest/erased"), "events"); event != nil {
		f.t.Errorf("an erased user has the event %v", event)
	}
	responses := map[string]any{}
	f.copyFields(responses, "the stamped event", firstOf(f.send(ctx, "GET /v1/units/guest/stamped"), "events"), "id", "created_at")
	for request, fields := range map[string][]string{
		"GET /v1/flags/teaser":            {"default", "rules", "version"},
		"GET /v1/flags/teaser/impacts":    {"impacts"},
		"GET /v1/experiments/teaser_test": {"significance_level", "treatments"},
		`POST /v1/treatments {"unit": {"type": "guest", "id": "g1"}, "flags": ["teaser"], "attributes": {"plan": "enterprise"}}`: {"values"},
		`POST /v1/treatments {"unit": {"type": "guest", "id": "g2"}, "flags": ["teaser"], "attributes": {"plan": "free"}}`:       {"values"},
	} {
		f.copyFields(responses, request, f.send(ctx, request), fields...)
	}
	return responses
}
