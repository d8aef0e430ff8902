// Package ofrep serves the OpenFeature Remote Evaluation Protocol (OFREP) 0.3, so that every
// OpenFeature SDK is a client of xpd. Package flags says what a flag is.
//
// OpenFeature has no call by which a program says that a treatment was seen. So being asked for
// one flag confirms the exposure, unless the context says otherwise. That takes a commit, which
// no answer waits for: see exposures. Being asked for all flags confirms none, since clients
// fetch them ahead.
package ofrep

import (
	"context"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/flags"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

//go:embed openapi.json
var openAPI []byte

// Store answers for units, durably when it returns.
type Store interface {
	Definitions(ctx context.Context) (*experiment.Snapshot, error)
	Decide(ctx context.Context, q experiment.Question) (experiment.Answer, error)
	Expose(ctx context.Context, u experiment.Unit, reqs []experiment.ExposureRequest) ([]experiment.ExposureResult, error)
}

// Options is what a Server is made of. All fields are required but for Timeout and Longer.
type Options struct {
	Store    Store
	Guard    *access.Guard
	Now      func() time.Time
	Logger   *slog.Logger
	Registry prometheus.Registerer

	Timeout time.Duration // of one request; default 10 s, which leaves time for a failover
	// Longer, if set, returns how much longer a request may take that comes now: a pause is planned.
	Longer func() time.Duration
}

const defaultTimeout = 10 * time.Second

// Server answers OpenFeature SDKs.
type Server struct {
	Options

	exposures *exposures
	streams   *streams
}

// New returns a Server. Exposures are confirmed while its Run runs.
func New(o Options) *Server {
	if o.Timeout == 0 {
		o.Timeout = defaultTimeout
	}
	if o.Longer == nil {
		o.Longer = func() time.Duration { return 0 }
	}
	return &Server{o, newExposures(o.Store, o.Registry), newStreams(o.Registry)}
}

// Run confirms exposures until ctx ends. End it after the last request.
func (s *Server) Run(ctx context.Context) error { return s.exposures.run(ctx) }

// Routes adds the routes, for the Extra of experiment/httpapi.Options.
func (s *Server) Routes(r chi.Router) {
	r.Get(changesPath, s.changes)
	r = r.With(keyAsToken, s.Guard.Require(access.RoleAssign, access.RolePage))
	r.Post("/ofrep/v1/evaluate/flags", s.handle(s.evaluateAll))
	r.Post("/ofrep/v1/evaluate/flags/{key}", s.handle(s.evaluate))
}

// OpenAPI describes the routes, for the OpenAPI of experiment/httpapi.Options.
func OpenAPI() json.RawMessage { return openAPI }

// keyAsToken takes a token from X-API-Key too, which many OpenFeature providers send.
func keyAsToken(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if key := r.Header.Get("X-API-Key"); key != "" {
			r = r.Clone(r.Context())
			r.Header.Set("Authorization", "Bearer "+key)
		}
		next.ServeHTTP(w, r)
	})
}

func (s *Server) evaluate(w http.ResponseWriter, r *http.Request) error {
	p, err := readPerson(w, r)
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
	found, err := s.decide(r.Context(), p, definitions, []experiment.Flag{flag})
	if err != nil {
		return err
	}
	if p.Exposes {
		for u, d := range found.Seen() {
			s.exposures.note(exposure{u, d.Experiment, d.RunID, s.Now()})
		}
	}
	return problem.WriteJSON(w, http.StatusOK, found.Evaluate(flag))
}

type evaluations struct {
	Flags   json.RawMessage `json:"flags"`
	Streams []eventStream   `json:"eventStreams,omitempty"`
}

// evaluateAll leaves out what is not for everybody's eyes yet: in browsers all can read it.
func (s *Server) evaluateAll(w http.ResponseWriter, r *http.Request) error {
	p, err := readPerson(w, r)
	if err != nil {
		return err
	}
	definitions, err := s.definitionsFor(r)
	if err != nil {
		return err
	}
	current, since := definitions.Flags(), markOf(definitions, s.Now())
	found, err := s.decide(r.Context(), p, definitions, current)
	if err != nil {
		return err
	}
	all := make([]flags.Evaluation, 0, len(current))
	for _, flag := range current {
		if e := found.Evaluate(flag); !flag.Draft || e.Value != nil {
			all = append(all, e)
		}
	}
	body, err := json.Marshal(all)
	if err != nil {
		return fmt.Errorf("encode answer: %w", err)
	}
	// Who keeps an old answer keeps an old mark, and only asks once more. An old token would end.
	if isKnown(w, r, body, r.Header.Get("Authorization")) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	return problem.WriteJSON(w, http.StatusOK, evaluations{body, streamsFor(r, since)})
}
