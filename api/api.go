// Package api assembles what serves experiments: the store, the reporter, OpenFeature's
// protocol, and the routes of all three. The daemon and tests use the same assembly.
//
// It knows nothing of the cluster: it is given a database, and routes to serve beside its
// own. Its Go names may change between releases; the routes do not.
package api

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/experiment/ofrep"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report"
	reportapi "github.com/xpd-platform/xpd/report/httpapi"
)

// Options configures a Service. Numbers that are zero have defaults; the rest is required.
type Options struct {
	DB         pgstore.DB
	ListenConn func(ctx context.Context) (*pgx.Conn, error) // a new connection to the primary
	Guard      *access.Guard
	Now        func() time.Time
	Logger     *slog.Logger
	Registry   prometheus.Registerer

	CacheUnits    int
	Timeout       time.Duration // of a request
	ReportTimeout time.Duration

	Longer   func() time.Duration                       // than Timeout, for a request that comes now; nil: 0
	SinkKeys func(pipeline.Sink) (pipeline.Keys, error) // of this host; nil: no report is read from a sink
}

// Service is the experiment side of one node. It answers for units while Run runs.
type Service struct {
	Store    *pgstore.Store
	Reporter *report.Reporter

	o     Options
	flags *ofrep.Server
}

// New returns a Service without touching the database.
func New(o Options) (*Service, error) {
	store, err := pgstore.New(pgstore.Options{
		DB: o.DB, ListenConn: o.ListenConn, Now: o.Now, CacheUnits: o.CacheUnits, Compile: targeting.Rules(), LimitRule: targeting.CheckLimits,
		Logger: o.Logger, Registry: o.Registry,
	})
	if err != nil {
		return nil, err
	}
	reporter, err := report.New(report.Options{
		DB: o.DB, Experiments: store, Past: pgstore.NewPast(store), Domains: store.Targets(), Writer: o.DB, Now: o.Now, Timeout: o.ReportTimeout,
		SinkKeys: o.SinkKeys,
	})
	if err != nil {
		return nil, err
	}
	o.Guard.FindOwners(func(ctx context.Context, key string) (string, error) {
		e, err := store.Experiment(ctx, key)
		if p := httpapi.Classify(err); p != nil {
			return "", p
		}
		return e.Owner, err
	})
	flags := ofrep.New(ofrep.Options{
		Store: pgstore.Flags{Store: store}, Guard: o.Guard, Now: o.Now, Timeout: o.Timeout, Longer: o.Longer, Logger: o.Logger, Registry: o.Registry,
	})
	return &Service{Store: store, Reporter: reporter, o: o, flags: flags}, nil
}

// Run works until ctx ends, on a schema that pgstore.Migrate has brought up to date. End
// ctx after the last request.
func (s *Service) Run(ctx context.Context) error {
	// The store stops last: the exposures that flags still holds are written through it.
	storeCtx, stopStore := context.WithCancel(context.WithoutCancel(ctx))
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.Store.Run(storeCtx) })
	g.Go(func() error {
		defer stopStore()
		return s.flags.Run(ctx)
	})
	return g.Wait()
}

// Node is what the process around a Service adds to its routes. The fields are those of
// httpapi.Options; Ready and Metrics are required.
type Node struct {
	Ready   func() error
	Metrics http.Handler
	Served  func(route string, code int, now time.Time, took time.Duration)
	Routes  []func(chi.Router)
	OpenAPI []json.RawMessage // of Routes
}

// Handler serves all routes. It registers metrics, so call it once.
func (s *Service) Handler(n Node) http.Handler {
	o, store := s.o, s.Store
	return httpapi.New(httpapi.Options{
		Assigner: store, Recorder: store, Layers: store, Experiments: store, Drafts: pgstore.Drafts{Store: store}, Past: pgstore.NewPast(store),
		UnitTypes: store.UnitTypes, Guard: o.Guard, Origins: o.Guard.Origins,
		Ready: n.Ready, Metrics: n.Metrics, Served: n.Served,
		Logger: o.Logger, Registry: o.Registry, Now: o.Now, Timeout: o.Timeout, Longer: o.Longer,
		Extra: func(r chi.Router) {
			r.Group(httpapi.ImportRoutes(ownedImports{store, o.Guard}, o.Guard, o.Now, o.Logger))
			r.Group(httpapi.DataRoutes(store, o.Guard, o.Logger))
			r.Group(httpapi.TargetRoutes(store.Targets(), o.Guard, o.Logger))
			r.Group(httpapi.AliasRoutes(pgstore.AliasesOf(store), o.Guard, o.Logger))
			r.Group(httpapi.RightsRoutes(pgstore.Reviews{Store: store}, pgstore.Links{Store: store}, o.Guard, o.Now, o.Logger))
			r.Group(httpapi.LeaseRoutes(pgstore.LeasesOf(store), o.Guard, o.Logger))
			r.Group(s.flags.Routes)
			r.Group(reportapi.Routes(s.Reporter, o.Guard, o.Logger))
			r.Group(reportapi.ArchiveRoutes(report.Archive{DB: o.DB, Experiments: store, Past: pgstore.NewPast(store), Now: o.Now}, o.Guard, o.Logger))
			for _, routes := range n.Routes {
				r.Group(routes)
			}
		},
		OpenAPI: append([]json.RawMessage{
			httpapi.ImportOpenAPI(), httpapi.DataOpenAPI(), httpapi.TargetOpenAPI(), httpapi.AliasOpenAPI(), httpapi.RightsOpenAPI(),
			httpapi.LeaseOpenAPI(), ofrep.OpenAPI(), reportapi.OpenAPI(), reportapi.ArchiveOpenAPI(),
		}, n.OpenAPI...),
	})
}
