// Package api assembles the A/B testing service of one node: the experiment store, the reporter, the OpenFeature Remote
// Evaluation Protocol (OFREP) server, and their routes. The daemon and the tests use the same assembly.
//
// The package is independent of the cluster. Its caller supplies a database and any additional routes. Its Go names may
// change between releases, but its routes are stable.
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

	"github.com/xpd-platform/xpd/api/internal/xlsx"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/experiment/ofrep"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/erasure"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/internal/sourcehealth"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report"
	reportapi "github.com/xpd-platform/xpd/report/httpapi"
)

// Options configures a Service. Numeric fields have defaults. The other fields are required unless their comment allows
// nil.
type Options struct {
	DB         pgstore.DB
	ListenConn func(ctx context.Context) (*pgx.Conn, error) // opens a new connection to the primary, for LISTEN
	Guard      *access.Guard                                // authenticates and authorizes requests
	Now        func() time.Time
	Logger     *slog.Logger
	Registry   prometheus.Registerer

	CacheUnits    int           // the maximum number of units whose assignments are cached in memory
	Timeout       time.Duration // per request
	ReportTimeout time.Duration // per report

	Longer   func() time.Duration                       // returns extra time to add to Timeout for a new request; may be nil
	SinkKeys func(pipeline.Sink) (pipeline.Keys, error) // returns this host's credentials for a sink; nil disables reports from sinks

	// These fields are optional. See Engine, StoreAbove, OlderNodes and SourceProblems in report.Options.
	ReportEngine      report.EngineOptions
	StoreReportsAbove int64
	OlderNodes        func() []string
	SourceProblems    func(context.Context) []sourcehealth.Problem

	// CacheDir is a directory for the definitions, with which a node serves flags if it starts during an outage. It may be empty.
	CacheDir string

	// MaxBlocked returns the length of an outage after which requests fail immediately. It may be nil.
	MaxBlocked func() time.Duration

	// OnErasure receives each committed erasure before the erasure is acknowledged. It may be nil.
	OnErasure func(erasure.Ledger)
	// RewindMark returns a number that starts at 0, and grows with each restore or forced promotion of a site. It may be nil.
	RewindMark func() int64
}

// Service is the A/B testing service of one node. It assigns treatments only while Run is running.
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
		MayApprove: o.Guard.MayChange, MaxBlocked: o.MaxBlocked, OnErasure: o.OnErasure, CacheDir: o.CacheDir, Logger: o.Logger, Registry: o.Registry,
		RewindMark: o.RewindMark,
	})
	if err != nil {
		return nil, err
	}
	o.ReportEngine.Logger, o.ReportEngine.Registry = o.Logger, o.Registry
	reporter, err := report.New(report.Options{
		DB: o.DB, Experiments: store, Past: store, Domains: store, Writer: o.DB, Now: o.Now, Timeout: o.ReportTimeout,
		SinkKeys: o.SinkKeys, Engine: o.ReportEngine, StoreAbove: o.StoreReportsAbove, OlderNodes: o.OlderNodes, SourceProblems: o.SourceProblems,
	})
	if err != nil {
		return nil, err
	}
	o.Guard.SetOwnerLookup(func(ctx context.Context, key string) (string, error) {
		e, err := store.Experiment(ctx, key)
		if p := problem.Classify(err); p != nil {
			return "", p
		}
		return e.Owner, err
	})
	flags := ofrep.New(ofrep.Options{
		Store: flagStore{store}, Guard: o.Guard, Now: o.Now, Timeout: o.Timeout, Longer: o.Longer, Logger: o.Logger, Registry: o.Registry,
	})
	return &Service{Store: store, Reporter: reporter, o: o, flags: flags}, nil
}

// flagStore makes OFREP use the cached definitions on a node that starts during an outage.
type flagStore struct{ *pgstore.Store }

// Definitions implements ofrep.Store.
func (s flagStore) Definitions(ctx context.Context) (*experiment.Snapshot, error) {
	return s.FlagDefinitions(ctx)
}

// Run does the service's background work until ctx ends. The schema must be up to date (see migrations.Apply). Cancel
// ctx only after the last request has finished.
func (s *Service) Run(ctx context.Context) error {
	// The store stops last, because the OFREP server flushes its buffered exposures through the store.
	storeCtx, stopStore := context.WithCancel(context.WithoutCancel(ctx))
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.Store.Run(storeCtx) })
	g.Go(func() error { return s.Reporter.Run(ctx) })
	g.Go(func() error {
		defer stopStore()
		return s.flags.Run(ctx)
	})
	return g.Wait()
}

// Node holds the hooks and additional routes that the hosting process supplies. The fields match httpapi.Options. Ready
// and Metrics are required.
type Node struct {
	Ready   func() error                                                    // returns nil if the node can serve requests, and otherwise the reason why it cannot
	Metrics http.Handler                                                    // serves the Prometheus metrics
	Served  func(route string, code int, now time.Time, took time.Duration) // if set, called after each response
	Tables  []route.Table                                                   // additional routes, with their OpenAPI descriptions

	// Deprecated: Use Tables.
	Routes []func(chi.Router)
	// Deprecated: Use Tables.
	OpenAPI []json.RawMessage
}

// Handler serves all routes. It registers metrics, so call it once.
func (s *Service) Handler(n Node) http.Handler {
	o, store := s.o, s.Store
	reports := reportapi.Table(reportapi.Options{
		Reports: s.Reporter, Archive: s.Reporter.ConnectArchive(report.Archive{DB: o.DB, Experiments: store, Past: store, Now: o.Now}),
		Guard: o.Guard, Logger: o.Logger,
	})
	return httpapi.New(httpapi.Options{
		Assigner: store, Recorder: store, Layers: store, Experiments: store, Drafts: store, Past: store,
		Importer: ownerCheckedImporter{store, o.Guard}, Data: store, Targets: store, Aliaser: store, Leaser: store.Leases(), Reviews: store, Links: store.Links(),
		Flags: store.Flags(), FlagProposals: store.Flags(), Impacts: store.Impacts(), ChangeTogether: s.changeTogether,
		ReceivedNames: store.ReceivedNames, ApprovalInbox: store, Conclusions: store, RecordVerdicts: s.Reporter.RecordVerdicts,
		NewWorkbook: func() (httpapi.Workbook, error) { return xlsx.New() },
		Domains:     store.Domains, EventTypes: store.EventTypes, UnitTypes: store.UnitTypes, Guard: o.Guard, Origins: o.Guard.Origins,
		Ready: n.Ready, Metrics: n.Metrics, Served: n.Served,
		Logger: o.Logger, Registry: o.Registry, Now: o.Now, Timeout: o.Timeout, Longer: o.Longer,
		Tables: append([]route.Table{s.flags.Table(), reports}, n.Tables...),
		Extra: func(r chi.Router) { //nolint:staticcheck // It forwards a deprecated field.
			for _, routes := range n.Routes {
				r.Group(routes)
			}
		},
		OpenAPI: n.OpenAPI, //nolint:staticcheck // It forwards a deprecated field.
	})
}

// changeTogether implements httpapi.Options.ChangeTogether.
func (s *Service) changeTogether(ctx context.Context, fn func(context.Context, httpapi.ChangeSet) error) error {
	return s.Store.ChangeTogether(ctx, func(ctx context.Context, set *pgstore.ChangeSet) error {
		return fn(ctx, httpapi.ChangeSet{Store: set.Store, Flags: set.Store.Flags(), Transaction: set})
	})
}
