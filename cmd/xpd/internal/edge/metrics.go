package edge

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/internal/problem"
)

// registerMetrics registers the edge's own Prometheus metrics. The node's handlers add those of HTTP requests.
func (e *edge) registerMetrics() {
	factory := promauto.With(e.Registry)
	e.forwarded = factory.NewCounterVec(prometheus.CounterOpts{
		Name: "xpd_edge_forwarded_requests_total",
		Help: "Requests that the edge passed to a node with the caller's own credentials, by reason.",
	}, []string{"reason"})
	e.incomplete = factory.NewCounter(prometheus.CounterOpts{
		Name: "xpd_edge_incomplete_evaluations_total",
		Help: "Evaluations of a unit in which a treatment or a value was unknown, because no node responded.",
	})
	gauge := func(name, help string, labels prometheus.Labels, value func(local.Status) float64) {
		factory.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, func() float64 { return value(e.sdkStatus()) })
	}
	counter := func(name, help string, labels prometheus.Labels, value func(local.Status) uint64) {
		opts := prometheus.CounterOpts{Name: name, Help: help, ConstLabels: labels}
		factory.NewCounterFunc(opts, func() float64 { return float64(value(e.sdkStatus())) })
	}
	gauge("xpd_edge_online", "1 while the edge has an SDK lease or reaches a node, otherwise 0.", nil,
		func(s local.Status) float64 { return boolToFloat(!s.Alone) })
	gauge("xpd_edge_leased", "1 while the edge has a valid SDK lease, otherwise 0.", nil,
		func(s local.Status) float64 { return boolToFloat(s.Leased) })
	gauge("xpd_edge_definitions_age_seconds", "Time since a node last confirmed the experiment definitions.", nil,
		func(s local.Status) float64 { return s.Age.Seconds() })

	const evaluations, evaluationsHelp = "xpd_edge_evaluations_total", "Evaluations of a unit, by whether the edge needed a node."
	counter(evaluations, evaluationsHelp, prometheus.Labels{"by": "edge"}, func(s local.Status) uint64 { return s.Answered })
	counter(evaluations, evaluationsHelp, prometheus.Labels{"by": "node"}, func(s local.Status) uint64 { return s.Asked })

	const entries, entriesHelp = "xpd_edge_spool_entries", "Entries of the spool that the cluster has not stored yet, by kind."
	gauge(entries, entriesHelp, prometheus.Labels{"kind": "assignment"}, func(s local.Status) float64 { return float64(s.Queue.Assignments) })
	gauge(entries, entriesHelp, prometheus.Labels{"kind": "exposure"}, func(s local.Status) float64 { return float64(s.Queue.Exposures) })
	gauge(entries, entriesHelp, prometheus.Labels{"kind": "event"}, func(s local.Status) float64 { return float64(s.Queue.Events) })
	gauge(entries, entriesHelp, prometheus.Labels{"kind": "merge"}, func(s local.Status) float64 { return float64(s.Queue.Merges) })
	gauge("xpd_edge_spool_bytes", "Size of the spool on disk.", nil, func(s local.Status) float64 { return float64(s.Queue.SpoolBytes) })
	gauge("xpd_edge_spool_limit_bytes", "Size of the spool at which the edge refuses events, exposures and queued merges.", nil,
		func(local.Status) float64 { return float64(e.MaxSpoolBytes) })
	gauge("xpd_edge_spool_failing", "1 if the latest write to the spool has failed, otherwise 0.", nil,
		func(s local.Status) float64 { return boolToFloat(s.Queue.SpoolFailing) })
	counter("xpd_edge_spool_refused_total", "Events, exposures and merges that the edge refused because the spool was full.", nil,
		func(s local.Status) uint64 { return s.Queue.Refused })
	counter("xpd_edge_spool_dropped_total", "Spooled entries that were never stored, such as exposures of units without an assignment.", nil,
		func(s local.Status) uint64 { return s.Queue.Lost })
	counter("xpd_edge_merge_conflicts_total", "Spooled merges whose IDs stayed separate, as on a shared device.", nil,
		func(s local.Status) uint64 { return s.Queue.MergeConflicts })
}

// sdkStatus returns the state of local evaluation. An edge without definitions counts as offline.
func (e *edge) sdkStatus() local.Status {
	if s := e.service.Load(); s != nil {
		return s.sdk.Status()
	}
	return local.Status{Alone: true}
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// statusJSON is the response of GET /status, which docs/sdks/edge.md describes.
type statusJSON struct {
	Online             bool      `json:"online"`
	Leased             bool      `json:"leased"`
	DefinitionsVersion int64     `json:"definitions_version"`
	DefinitionsAge     float64   `json:"definitions_age_seconds"`
	AllLayersLocal     bool      `json:"all_layers_local"`
	StoredUntil        time.Time `json:"assignments_stored_until,omitzero"`
	EvaluatedByEdge    uint64    `json:"evaluated_by_edge"`
	EvaluatedByNode    uint64    `json:"evaluated_by_node"`
	Assignments        int       `json:"spooled_assignments"`
	Exposures          int       `json:"spooled_exposures"`
	Events             int       `json:"spooled_events"`
	Merges             int       `json:"spooled_merges"`
}

// serveStatus reports the edge's state to people and scripts, for example to wait for an empty spool before a host is removed.
func (e *edge) serveStatus(w http.ResponseWriter, _ *http.Request) {
	if e.service.Load() == nil { // The spool is not open yet, and would look empty.
		writeUnavailable(w, notLoaded)
		return
	}
	s := e.sdkStatus()
	_ = problem.WriteJSON(w, http.StatusOK, statusJSON{ // The fields can always be encoded.
		Online: !s.Alone, Leased: s.Leased, DefinitionsVersion: s.Version, DefinitionsAge: s.Age.Seconds(),
		AllLayersLocal: s.Leased && len(s.Asking) == 0, StoredUntil: s.Stored.UTC(), EvaluatedByEdge: s.Answered, EvaluatedByNode: s.Asked,
		Assignments: s.Queue.Assignments, Exposures: s.Queue.Exposures, Events: s.Queue.Events, Merges: s.Queue.Merges,
	})
}
