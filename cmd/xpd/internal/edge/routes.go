package edge

import (
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/experiment/ofrep"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

const (
	ofrepPrefix = "/ofrep/v1/"
	maxScrapes  = 8 // concurrent requests for /metrics
)

// service is the part of an edge that exists once the definitions are loaded.
type service struct {
	sdk *local.Client
	api http.Handler
}

// newService puts the node's handlers in front of sdk, so that an edge parses requests and reports errors as a node does.
func (e *edge) newService(sdk *local.Client) *service {
	s := store{sdk: sdk, incomplete: e.incomplete}
	flags := ofrep.New(ofrep.Options{Store: s, Enqueue: s.exposeEvaluated, Guard: e.guard, Now: time.Now, Logger: e.Logger, Registry: e.Registry})
	return &service{sdk, httpapi.New(httpapi.Options{
		Assigner: s, Recorder: s, Aliaser: s, UnitTypes: s.UnitTypes, Tables: []route.Table{flags.Table()},
		Guard: e.guard, Metrics: http.NotFoundHandler(), Logger: e.Logger, Registry: e.Registry,
	})}
}

// ServeHTTP serves the addresses of --listen.
func (e *edge) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch path := strings.TrimSuffix(r.URL.Path, "/"); path {
	case "/v1/treatments", "/v1/treatments/batch", "/v1/exposures", "/v1/events", "/v1/aliases", "/xpd.js":
		e.serveAPI(w, r)
	case "/metrics", "/status":
		e.guardedMonitoring.ServeHTTP(w, r)
	default:
		if strings.HasPrefix(path, ofrepPrefix) {
			e.serveAPI(w, r)
		} else {
			e.serveHealth(w, r)
		}
	}
}

func (e *edge) serveAPI(w http.ResponseWriter, r *http.Request) {
	if reason := chooseForwardReason(r, e.tokens); reason != servedLocally && e.forwarder != nil {
		e.forwarded.WithLabelValues(string(reason)).Inc()
		e.forwarder.ServeHTTP(w, r)
		return
	}
	s := e.service.Load()
	if s == nil {
		writeUnavailable(w, notLoaded)
		return
	}
	s.api.ServeHTTP(w, r)
}

const notLoaded = "the edge has not loaded the experiment definitions yet: retry in a few seconds, or see its log for the cause"

// serveHealth serves the health checks, which need no token.
func (e *edge) serveHealth(w http.ResponseWriter, r *http.Request) {
	switch cause := e.explainNotReady(); strings.TrimSuffix(r.URL.Path, "/") {
	case "/healthz", "/live":
		writeStatus(w, "ok")
	case "/readyz", "/ready":
		if cause != "" {
			writeUnavailable(w, cause)
		} else {
			writeStatus(w, "ready")
		}
	case "/online":
		switch {
		case cause != "":
			writeUnavailable(w, cause)
		case e.service.Load().sdk.Status().Alone:
			writeUnavailable(w, "the edge is offline: its lease has expired and no node serves it, so it enrolls no new units")
		default:
			writeStatus(w, "online")
		}
	default:
		noRoute := problem.Kind{Slug: "no-route", Title: "No route matches this path", Status: http.StatusNotFound}
		detail := "an edge does not serve the path " + r.URL.Path + " on this address: send requests other than treatments, exposures, " +
			"events, aliases and OFREP to a node"
		_ = (&problem.Problem{Kind: noRoute, Detail: detail}).Write(w) // A problem can always be encoded.
	}
}

// explainNotReady returns why the edge should get no traffic, or "".
func (e *edge) explainNotReady() string {
	switch {
	case e.isStopping.Load():
		return "the edge is stopping: send requests to another edge"
	case e.service.Load() == nil || !e.isListening.Load():
		return notLoaded
	}
	return ""
}

// monitoringHandler serves the health checks, the metrics and the status, without checking tokens.
func (e *edge) monitoringHandler() http.Handler {
	mux := http.NewServeMux()
	// Compression would allocate a megabyte to save a few kilobytes.
	mux.Handle("/metrics", promhttp.HandlerFor(e.Registry, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes, DisableCompression: true}))
	mux.HandleFunc("/status", e.serveStatus)
	mux.HandleFunc("/", e.serveHealth)
	return mux
}

func writeStatus(w http.ResponseWriter, status string) {
	_ = problem.WriteJSON(w, http.StatusOK, struct {
		Status string `json:"status"`
	}{status}) // A string can always be encoded.
}

func writeUnavailable(w http.ResponseWriter, detail string) {
	_ = problem.Classify(unavailableError{detail}).Write(w) // A problem can always be encoded.
}
