// Package ofrep serves the OpenFeature Remote Evaluation Protocol (OFREP) 0.3, so that every OpenFeature SDK can be a
// client of xpd. Package flags defines how experiments map to flags.
//
// OpenFeature has no call for reporting an exposure. Evaluating a single flag therefore records an exposure, unless the
// context disables that. The commit happens in the background (see exposureRecorder). Bulk evaluation records no
// exposures, because clients prefetch all flags.
package ofrep

import (
	"bytes"
	"context"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/flags"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

//go:embed openapi.gen.json
var openAPI []byte

// Store provides definitions and decisions, and records exposures. Its writes are durable when a method returns.
type Store interface {
	Definitions(ctx context.Context) (*experiment.Snapshot, error)
	Decide(ctx context.Context, q experiment.Question) (experiment.Answer, error)
	Expose(ctx context.Context, u experiment.Unit, reqs []experiment.ExposureRequest) ([]experiment.ExposureResult, error)
}

// Options configures a Server. All fields except Timeout, Longer and Enqueue are required.
type Options struct {
	Store    Store
	Guard    *access.Guard
	Now      func() time.Time
	Logger   *slog.Logger
	Registry prometheus.Registerer

	Timeout time.Duration // per request; default 10 s, which leaves time for a failover
	// Longer, if set, returns the extra time that a new request gets while writes are paused on purpose, as in a major upgrade.
	Longer func() time.Duration
	// Enqueue, if set, receives the exposures of evaluations in place of the Server's own queue. It must not block. Run is then not needed.
	Enqueue func(experiment.Unit, experiment.Decision)
}

const defaultTimeout = 10 * time.Second

// Server serves OFREP requests.
type Server struct {
	Options

	exposures *exposureRecorder
	streams   *streams
}

// New returns a Server. Exposures are stored only while its Run method is running.
func New(o Options) *Server {
	if o.Timeout == 0 {
		o.Timeout = defaultTimeout
	}
	if o.Longer == nil {
		o.Longer = func() time.Duration { return 0 }
	}
	s := &Server{Options: o, streams: newStreams(o.Registry)}
	if o.Enqueue == nil {
		s.exposures = newExposureRecorder(o.Store, o.Registry)
		s.Enqueue = func(u experiment.Unit, d experiment.Decision) {
			s.exposures.enqueue(exposure{u, d.Experiment, d.RunID, d.ExposureEpoch, s.Now()})
		}
	}
	return s
}

// Run stores exposures until ctx ends. Cancel ctx after the last request has completed.
func (s *Server) Run(ctx context.Context) error {
	if s.exposures == nil {
		return nil
	}
	return s.exposures.run(ctx)
}

// Table returns the routes.
func (s *Server) Table() route.Table {
	clients, apiKey := route.Roles(access.RoleAssign, access.RolePage), []route.Middleware{acceptAPIKey}
	refusal := &route.Response{
		Component: "FlagRefusal", Description: "The evaluation failed. The status is 404 for an unknown flag. Token errors are reported as in Refusal.",
		Content: route.Content{route.MediaJSON: flagError{}, "application/problem+json": problem.Problem{}},
	}
	return route.Table{OpenAPI: openAPI, Guard: s.Guard, Routes: []route.Route{{
		Pattern: "GET " + changesPath, ID: "followFlags", Summary: "Subscribe to flag changes as server-sent events",
		// The handler runs the guard itself, so that the stream outlives the guard.
		Access:  clients.WrapGuard(func(route.Middleware) route.Middleware { return func(next http.Handler) http.Handler { return next } }),
		Handler: route.HTTP[route.None, route.Binary](http.HandlerFunc(s.serveChanges)),
		Params: []route.Param{
			route.Query[string]("since", "The ID of the last event that the client received. The header Last-Event-ID takes precedence. "+
				"Without either, the first event is sent immediately."),
			route.Query[string]("token", "For browsers, which cannot set headers on this request: a signed user token, or a token with the role page."),
		},
		Responses: map[int]route.Response{http.StatusOK: {
			Description: "Events of the type refetchEvaluation, until the client disconnects.", Content: route.Content{"text/event-stream": route.Binary("")},
		}},
	}, {
		Pattern: "POST /ofrep/v1/evaluate/flags", ID: "evaluateFlags", Summary: "Evaluate all flags with the OpenFeature Remote Evaluation Protocol",
		Access: clients, Before: apiKey, Handler: route.HTTP[flagRequest, evaluations](s.handle(s.evaluateAll)), Errors: refusal,
		Params: []route.Param{
			route.Query[string]("flagConfigEtag", "The etag of the event that caused this request. A node that lags waits up to 2 seconds."),
		},
		Responses: map[int]route.Response{
			http.StatusOK:          {Headers: []route.Param{route.Header[string]("ETag", "Identifies this response, for If-None-Match.")}},
			http.StatusNotModified: {Description: "The response would match If-None-Match."},
		},
	}, {
		Pattern: "POST /ofrep/v1/evaluate/flags/{key}", ID: "evaluateFlag", Summary: "Evaluate one flag and record the exposure",
		Access: clients, Before: apiKey, Handler: route.HTTP[flagRequest, flags.Evaluation](s.handle(s.evaluate)), Errors: refusal,
		Params: []route.Param{route.Path("key", "The key of an experiment, or the name of a value that treatments or domains set.")},
	}}}
}

// acceptAPIKey accepts a token in the X-API-Key header, which many OpenFeature providers send.
func acceptAPIKey(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if key := r.Header.Get("X-API-Key"); key != "" {
			r = r.Clone(r.Context())
			r.Header.Set("Authorization", "Bearer "+key)
		}
		next.ServeHTTP(w, r)
	})
}

// evaluate evaluates the flag in the path. It also queues the exposures, unless the evaluation context disables them.
func (s *Server) evaluate(w http.ResponseWriter, r *http.Request) error {
	p, err := readContext(w, r)
	if err != nil {
		return err
	}
	definitions, err := s.Store.Definitions(r.Context())
	if err != nil {
		return err
	}
	flag, ok := definitions.Flag(flagKey(r))
	if !ok {
		return flags.ErrNoFlag
	}
	decisions, err := flags.Decide(p, definitions.DomainUnits(), []experiment.Flag{flag}, s.bindDecider(r.Context()))
	if err != nil {
		return err
	}
	result := decisions.Evaluate(flag)
	if p.Exposes && !result.IsUnknown() {
		for u, d := range decisions.Seen() {
			s.Enqueue(u, d)
		}
	}
	return problem.WriteJSON(w, http.StatusOK, adaptToProvider(r, result))
}

// evaluations holds the results of all flags.
//
//openapi:name FlagEvaluations
type evaluations struct {
	Flags   []flags.Evaluation `json:"flags"`
	Streams []eventStream      `json:"eventStreams,omitempty"`
}

// evaluateAll evaluates all flags. It omits draft flags that give the user no value, because anyone can read the
// response in a browser.
func (s *Server) evaluateAll(w http.ResponseWriter, r *http.Request) error {
	p, err := readContext(w, r)
	if err != nil {
		return err
	}
	definitions, err := s.definitionsFor(r)
	if err != nil {
		return err
	}
	current, since := definitions.Flags(), revisionOf(definitions, s.Now())
	decisions, err := flags.DecideAll(p, definitions, s.bindDecider(r.Context()))
	if err != nil {
		return err
	}
	results := make([]flags.Evaluation, 0, len(current))
	for _, flag := range current {
		if e := decisions.Evaluate(flag); !flag.Draft || e.Value != nil {
			results = append(results, e)
		}
	}
	response := evaluations{Flags: results}
	if !isKotlinProvider(r) {
		response.Streams = streamsFor(r, since)
	}
	body, err := json.Marshal(response)
	if err != nil {
		return fmt.Errorf("encode flag evaluations: %w", err)
	}
	// The response includes the URL of the event stream, which contains the revision and the token. The ETag ignores the
	// revision: a client that subscribes with an old revision only gets one event too many. The ETag includes the token,
	// because a cached URL with an old token would stop working.
	encodedFlags := body
	if response.Streams != nil {
		encodedFlags = body[:bytes.LastIndex(body, []byte(`,"eventStreams":`))] // A JSON value can have this field too.
	}
	if checkETag(w, r, encodedFlags, r.Header.Get("Authorization")) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	problem.WriteEncoded(w, http.StatusOK, route.MediaJSON, body)
	return nil
}
