// Package httpapi is the HTTP API for experiments: the treatments, exposures and events of units, and the layers and
// experiments that determine them.
//
// The package parses requests strictly, validates them, and maps errors to application/problem+json in one place. It
// makes no decisions about experiments and stores nothing, which is the job of package experiment and of the store. No
// request is acknowledged before the store has returned.
//
// Every request can be retried. A create or a change that was already applied succeeds, so a client that lost a
// response can get it from another node.
package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

// Assigner returns the treatments of a unit. Assignments are durable when they are returned. With nil keys, it covers
// every experiment for the unit's type that is running or paused, or that has stopped and either shipped a treatment or
// lets its units keep their treatments. Otherwise it returns one decision per distinct key.
type Assigner interface {
	Treatments(ctx context.Context, u experiment.Unit, keys []string) ([]experiment.Decision, error)
}

// Recorder stores exposures and events. They are durable when a method returns, with one result per request or event,
// in order. Implementations may assume valid input.
type Recorder interface {
	Expose(ctx context.Context, u experiment.Unit, reqs []experiment.ExposureRequest) ([]experiment.ExposureResult, error)
	Record(ctx context.Context, events []experiment.Event) ([]experiment.EventResult, error)
	UnitHistory(ctx context.Context, u experiment.Unit) (experiment.History, error)
}

// Layers stores layers. CreateLayer generates the salt, and returns experiment.ErrExists if the key is taken. Layer
// returns experiment.ErrNotFound for an unknown key.
type Layers interface {
	CreateLayer(ctx context.Context, l experiment.Layer) (experiment.Layer, error)
	Layer(ctx context.Context, key string) (experiment.Layer, error)
	Layers(ctx context.Context) ([]experiment.Layer, error)
}

// Experiments stores experiments. Its methods return experiment.ErrNotFound for an unknown key, ErrExists for a key
// that is taken, and an *InvalidError with the field layer for an unknown layer. They return ErrConflict unless version
// is the current version or 0. Each change is atomic, and reads see every change that any node has acknowledged.
type Experiments interface {
	CreateExperiment(ctx context.Context, d experiment.Definition) (experiment.Experiment, error)
	Experiment(ctx context.Context, key string) (experiment.Experiment, error)
	Experiments(ctx context.Context) ([]experiment.Experiment, error)
	ReviseExperiment(ctx context.Context, d experiment.Definition, version int64) (experiment.Experiment, error)
	MoveExperiment(ctx context.Context, key string, to experiment.State, version int64) (experiment.Experiment, error)
}

// Options holds the dependencies of the API. Assigner, Recorder, Layers, Experiments, Guard, Ready, Metrics, Logger and
// Registry are required.
type Options struct {
	Assigner    Assigner
	Recorder    Recorder
	Layers      Layers
	Experiments Experiments
	Drafts      Drafts        // if nil, experiments cannot be deleted
	Past        Past          // the version history of experiments; if nil, the history is not served
	Guard       *access.Guard // checks tokens and roles

	// Each of these stores enables a group of routes. The OpenAPI document describes all groups.
	Importer Importer // An Importer that is also a Loader accepts large imports in parts.
	Data     Data     // exports, corrects and erases the data of units
	Targets  Targets  // domains, segments and testers
	Aliaser  Aliaser  // merges IDs
	Leaser   Leaser   // SDK leases for local evaluation
	Reviews  Reviews  // approvals; requires Links
	Links    Links    // share links to results

	ApprovalInbox ApprovalInbox // pending approvals and rejections
	Conclusions   Conclusions   // written conclusions of runs

	Flags         Flags // feature flags; requires FlagProposals
	FlagProposals FlagProposals
	Impacts       Impacts // the impact of changes on flags, and change requests

	// ChangeTogether calls fn to make several changes, and commits all of them or none. It enables the route for sets of definitions. fn can
	// run again, and can outlast a call that fails.
	ChangeTogether func(ctx context.Context, fn func(context.Context, ChangeSet) error) error

	// RecordVerdicts is called after a run of the experiment was stopped, shipped or concluded, and must return promptly. Its error
	// does not fail the request. It may be nil.
	RecordVerdicts func(ctx context.Context, key string) error

	// NewWorkbook enables exports in the xlsx format.
	NewWorkbook func() (Workbook, error)

	// Domains returns all domains. If it is nil, every layer is taken to cover all units.
	Domains func(context.Context) ([]experiment.Domain, error)
	// EventTypes returns the types of the stored events. If it is nil, they are not served.
	EventTypes func(context.Context) (experiment.EventTypes, error)
	// ReceivedNames returns the event types and attribute names that have arrived. If it is nil, they are not served.
	ReceivedNames func(context.Context) (experiment.ReceivedNames, error)

	// UnitTypes returns the unit types of all layers that this node knows. A request with another unit type gets a
	// warning.
	UnitTypes func() []string

	// Origins lists the CORS origins of browser clients, such as https://shop.example. Guard must have the same list.
	Origins []string

	Ready   func() error // why this node cannot serve requests now, or nil
	Metrics http.Handler // served at /metrics, to DBAs and Prometheus
	// Served, if set, is called for each response with its route, status, time and duration.
	Served   func(route string, code int, now time.Time, took time.Duration)
	Logger   *slog.Logger
	Registry prometheus.Registerer

	Now     func() time.Time // default time.Now
	Timeout time.Duration    // per request; default 10 s
	// Longer, if set, returns the extra time that a new request gets while writes are paused on purpose, as in a major upgrade.
	Longer func() time.Duration

	// Tables are the routes of other features. New mounts them and adds their OpenAPI documents.
	Tables []route.Table
	// Extra adds routes that set their own deadlines, read limits and guards.
	//
	// Deprecated: Use Tables.
	Extra func(chi.Router)
	// OpenAPI describes the routes of Extra.
	//
	// Deprecated: Use Tables.
	OpenAPI []json.RawMessage
}

// defaultTimeout is long enough for a request to outlast a failover.
const defaultTimeout = 10 * time.Second

// Size limits of request bodies.
const (
	maxBody      = 64 << 10
	maxBatchBody = 1 << 20
)

type server struct {
	Options
	openAPI    json.RawMessage
	parameters queryParams // the query parameters that each route accepts
	router     chi.Routes
}

// New returns the API's handler, which also implements chi.Routes. Like regexp.MustCompile, it panics on programming
// errors: an OpenAPI fragment that cannot be merged, or an invalid route pattern.
func New(o Options) http.Handler {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Timeout == 0 {
		o.Timeout = defaultTimeout
	}
	fragments := slices.Clone(o.OpenAPI)
	for _, t := range o.Tables {
		fragments = append(fragments, t.OpenAPI)
	}
	doc, err := mergeOpenAPI(fragments)
	if err != nil {
		panic(fmt.Sprintf("httpapi: %v", err))
	}
	known, err := readParameters(doc)
	if err != nil {
		panic(fmt.Sprintf("httpapi: %v", err))
	}
	r := chi.NewRouter()
	s := &server{Options: o, openAPI: doc, parameters: known, router: r}
	r.Use(middleware.SetHeader("X-Content-Type-Options", "nosniff"))
	r.Use(newMetrics(o.Registry, o.Served).observe, recoverPanics(o.Logger), trimSlash, middleware.GetHead, allowBrowsers(o.Origins), limitBodies)
	r.NotFound(s.handle(s.noRoute))
	r.MethodNotAllowed(s.handle(methodNotAllowed(r)))
	r.Group(func(r chi.Router) {
		r.Use(s.rejectUnknownParams, extendDeadlines(o.Longer))
		s.buildTable().Mount(r)
		for _, t := range o.Tables {
			t.Mount(r)
		}
		if o.Extra != nil {
			r.Group(o.Extra)
		}
	})
	return r
}

// handle adapts h to an http.HandlerFunc that writes the error of h as a problem details response.
func (s *server) handle(h func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return problem.Handle(s.Logger, problem.Classify, h)
}
