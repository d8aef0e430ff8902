package httpapi

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/bucketing"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route/openapitest"
)

// stubOptions enables all routes, with stores that must not be called.
func stubOptions() Options {
	var stub struct {
		Importer
		Data
		Aliaser
		Leaser
		Reviews
	}
	logger := slog.New(slog.DiscardHandler)
	return Options{
		Importer: stub, Data: stub, Aliaser: stub, Leaser: stub, Reviews: stub,
		Flags: struct{ Flags }{}, Impacts: struct{ Impacts }{}, ApprovalInbox: struct{ ApprovalInbox }{}, Conclusions: struct{ Conclusions }{},
		ChangeTogether: func(context.Context, func(context.Context, ChangeSet) error) error { return nil },
		Targets: struct {
			Targets
			optionalTargets
		}{},
		Guard:   access.New(access.Options{Logger: logger, Registry: prometheus.NewRegistry()}),
		Metrics: http.NotFoundHandler(), Logger: logger, Registry: prometheus.NewRegistry(),
	}
}

// optionalTargets has the optional methods of Targets.
type optionalTargets interface {
	SharedMetrics
	Whom
}

const openAPIBase = `{
	"openapi": "3.1.0",
	"info": {
		"title": "xpd", "version": "1", "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
		"description": "The HTTP API of xpd. Requests are safe to retry. See docs/reference/http-api.md for a guide."
	},
	"components": {"securitySchemes": {
		"token": {"type": "http", "scheme": "bearer", "description": "A token from xpd token new. Each operation lists the roles of which the token needs one. A signed user token has the role page, for its own units only."},
		"node": {"type": "http", "scheme": "bearer", "description": "The token with which the nodes of a cluster authenticate each other. With TLS, a node also presents its certificate."}
	}}
}`

// anything is the value of a field of a definition.
//
//openapi:name Anything
type anything any

// history holds the assignments and events of a unit.
//
// The document describes stored events as PastEvent, because the constraints of Event only apply to requests.
//
//openapi:name History
type history struct {
	wire.History

	Events []pastEvent `json:"events"` // The newest event is first.
}

// pastEvent is an event in the history of a unit.
//
//openapi:name PastEvent
type pastEvent struct {
	ID         string    `json:"id" jsonschema:"format=uuid"`
	Type       string    `json:"type"`
	OccurredAt time.Time `json:"occurred_at"`
	Value      *float64  `json:"value,omitempty" jsonschema:"format=double"`
	ItemsTotal *int64    `json:"items_total,omitempty"`
	Discounts  *int64    `json:"discounts,omitempty"`
	Currency   string    `json:"currency,omitempty"`
	OrderID    string    `json:"order_id,omitempty"`
	Unit       wire.Unit `json:"unit,omitzero"` // Only set for a merged identity.

	Properties map[string]experiment.Value `json:"properties,omitempty"`
	CreatedAt  time.Time                   `json:"created_at,omitzero"` // The creation stamp, if the sender gave one.
}

func TestOpenAPI_isCurrent(t *testing.T) {
	t.Parallel()
	enums := listExplainedEnums()
	enums["Version.state"], enums["Account.state"] = enums["Experiment.state"], enums["Experiment.state"]
	enums["Bucketing.method"] = toStrings(bucketing.Methods()...)
	for _, k := range experiment.MetricKinds() {
		enums["Metric.kind"] = append(enums["Metric.kind"], string(k.Kind))
	}
	enums["SharedMetric.kind"] = enums["Metric.kind"]
	s := &server{Options: stubOptions()}
	openapitest.Check(t, openapitest.Document{Table: s.buildTable(), Base: openAPIBase, Enums: enums, Substitutes: map[reflect.Type]reflect.Type{
		reflect.TypeFor[any]():                reflect.TypeFor[anything](),
		reflect.TypeFor[problem.Problem]():    reflect.TypeFor[problem.Body](),
		reflect.TypeFor[wire.History]():       reflect.TypeFor[history](),
		reflect.TypeFor[unitInput]():          reflect.TypeFor[wire.Unit](),
		reflect.TypeFor[experiment.Domain]():  reflect.TypeFor[domainJSON](),
		reflect.TypeFor[experiment.Segment](): reflect.TypeFor[segmentJSON](),
	}})
}

// The document describes the wire types, so the server's own forms of them must have the same fields.
func TestOpenAPI_matchesInputForms(t *testing.T) {
	t.Parallel()
	for _, pair := range [][2]any{
		{wire.Unit{}, unitInput{}},
		{wire.Alias{}, aliasInput{}},
		{wire.TreatmentsRequest{}, treatmentsInput{}},
		{wire.BatchRequest{}, batchInput{}},
		{wire.ExposuresRequest{}, exposuresInput{}},
		{wire.EventsRequest{}, eventsInput{}},
		{wire.Event{}, eventInput{}},
		{wire.Event{}, pastEvent{}},
		{wire.ImportAssignmentsRequest{}, importAssignmentsInput{}},
		{wire.ImportAssignment{}, importAssignmentRow{}},
		{wire.ImportEventsRequest{}, importEventsInput{}},
		{wire.ImportEvent{}, importEventRow{}},
		{experiment.Definition{}, experiment.DefinitionInput{}},
		{experiment.Treatment{}, experiment.TreatmentInput{}},
		{experiment.RampStep{}, experiment.RampInput{}},
		{wire.Experiment{}, revisionRequest{}},
	} {
		if diff := cmp.Diff(listJSONFields(pair[0]), listJSONFields(pair[1])); diff != "" {
			t.Errorf("%T and %T have different fields:\n%s", pair[0], pair[1], diff)
		}
	}
}

func listJSONFields(v any) map[string]bool {
	names := map[string]bool{}
	for _, f := range reflect.VisibleFields(reflect.TypeOf(v)) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			names[name] = true
		}
	}
	return names
}

type served struct {
	Paths      map[string]map[string]json.RawMessage
	Components struct {
		Schemas map[string]json.RawMessage
	}
}

func fetchOpenAPI(t *testing.T, h http.Handler) (doc served, text string) {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/openapi.json", nil))
	if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil {
		t.Fatalf("decode /openapi.json: %v", err)
	}
	return doc, w.Body.String()
}

func TestOpenAPI_matchesRoutes(t *testing.T) {
	t.Parallel()
	h := New(stubOptions())
	doc, text := fetchOpenAPI(t, h)

	var routed, described []string
	walk := func(method, route string, _ http.Handler, _ ...func(http.Handler) http.Handler) error {
		routed = append(routed, method+" "+route)
		return nil
	}
	routes, ok := h.(chi.Routes)
	if !ok {
		t.Fatalf("New() returned %T, want a chi.Routes", h)
	}
	if err := chi.Walk(routes, walk); err != nil {
		t.Fatal(err)
	}
	for path, methods := range doc.Paths {
		for method := range methods {
			described = append(described, strings.ToUpper(method)+" "+path)
		}
	}
	slices.Sort(routed)
	slices.Sort(described)
	if diff := cmp.Diff(routed, described); diff != "" {
		t.Errorf("routes and /openapi.json differ (-routed +described):\n%s", diff)
	}
	for part := range strings.SplitSeq(text, `"$ref":"#/components/schemas/`) {
		name, _, found := strings.Cut(part, `"`)
		if _, ok := doc.Components.Schemas[name]; found && !ok && name != "{" {
			t.Errorf("schema %q is used and not described", name)
		}
	}
}

// listExplainedEnums returns the enums whose values docs/reference/http-api.md must explain.
func listExplainedEnums() map[string][]string {
	problems := []string{
		problem.BadJSON().URI(), problem.UnknownField().URI(), problem.UnknownParameter().URI(), problem.TooLarge().URI(),
		problem.MediaType().URI(), problem.Invalid().URI(), problem.Internal().URI(),
		access.Unauthorized().URI(), access.Forbidden().URI(), access.TooManyFailures().URI(), access.TooManyRequests().URI(),
	}
	for _, k := range problem.DomainKinds() {
		problems = append(problems, k.URI())
	}
	for k := kindBadIfMatch; k < kindEnd; k++ {
		problems = append(problems, k.describe().URI())
	}
	return map[string][]string{
		"Problem.type": problems,
		"Decision.reason": toStrings(
			experiment.ReasonAssigned, experiment.ReasonUnknownExperiment, experiment.ReasonWrongUnitType,
			experiment.ReasonDraft, experiment.ReasonPaused, experiment.ReasonStopped, experiment.ReasonArchived,
			experiment.ReasonNotStarted, experiment.ReasonEnded, experiment.ReasonLayerClaimed, experiment.ReasonTraffic,
			experiment.ReasonForced, experiment.ReasonShipped, experiment.ReasonSwitchedOff, experiment.ReasonEmptied,
			experiment.ReasonHoldout, experiment.ReasonPrerequisite, experiment.ReasonNotEligible, experiment.ReasonRuleFailed,
			experiment.ReasonExcluded, experiment.ReasonUnavailable, experiment.ReasonLeaseEnded),
		"Exposure.result":    toStrings(experiment.ExposureConfirmed, experiment.ExposureAlready, experiment.ExposureNotAssigned, experiment.ExposureUnknownExperiment),
		"EventResult.result": toStrings(experiment.EventAccepted, experiment.EventDuplicate, wire.EventRejected),
		"Change.effect":      toStrings(experiment.EffectNothing, experiment.EffectNewUnits, experiment.EffectBias, experiment.EffectUnits),
		"Experiment.state":   toStrings(experiment.StateDraft, experiment.StateRunning, experiment.StatePaused, experiment.StateStopped, experiment.StateArchived),
	}
}

func TestOpenAPI_enumsAreExplained(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/http-api.md")
	if err != nil {
		t.Fatal(err)
	}
	for property, values := range listExplainedEnums() {
		for _, value := range values {
			if !strings.Contains(string(page), "`"+value+"`") {
				t.Errorf("docs/reference/http-api.md does not explain `%s` of %s", value, property)
			}
		}
	}
}

func toStrings[S ~string](in ...S) []string {
	out := make([]string, len(in))
	for i, s := range in {
		out[i] = string(s)
	}
	return out
}

func TestMergeOpenAPI_refusesTwoDescriptions(t *testing.T) {
	t.Parallel()
	_, err := mergeOpenAPI([]json.RawMessage{json.RawMessage(`{"paths":{"/healthz":{"get":{}}}}`)})
	if err == nil || !strings.Contains(err.Error(), "/healthz") {
		t.Errorf("mergeOpenAPI() = %v, want an error that names /healthz", err)
	}
}
