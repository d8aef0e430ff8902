package drain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/tracking"
	"github.com/xpd-platform/xpd/internal/tracking/wire"
	"github.com/xpd-platform/xpd/internal/words"
)

const (
	codeNotDrained finding.Code = "XPD-D110" // The queue of a database is not drained, or not fast enough.
	codeRejected   finding.Code = "XPD-D111" // Rows were rejected recently.
	codeReusedID   finding.Code = "XPD-D117" // A new order has the ID of a stored order.
)

const (
	warnAfterFailing   = 15 * time.Second
	warnAfterBehind    = time.Minute
	criticalAfter      = time.Hour
	reportRejectionFor = 24 * time.Hour
)

// health is what a worker knows about its database.
type health struct {
	status     wire.TrackedDatabase // the latest measurement
	caughtUpAt time.Time            // when the worker started or last reached the end of the queue
	lastError  string               // the latest error, unless a batch has succeeded since

	reusedOrderID string    // the latest order ID that two orders seem to have
	reusedAt      time.Time // when the worker stored that order
}

type metrics struct {
	drained, ignored            *prometheus.CounterVec
	backlog, rejected, caughtUp *prometheus.GaugeVec
}

func newMetrics(registry prometheus.Registerer) metrics {
	with, labels := promauto.With(registry), []string{"database"}
	return metrics{
		drained: with.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_tracking_drained_rows_total", Help: "Rows of xpd.queue that this node has stored or rejected.",
		}, labels),
		ignored: with.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_tracking_ignored_values_total", Help: "Invalid properties and order IDs that were dropped from stored events.",
		}, labels),
		backlog:  with.NewGaugeVec(prometheus.GaugeOpts{Name: "xpd_tracking_backlog_rows", Help: "Rows in xpd.queue."}, labels),
		rejected: with.NewGaugeVec(prometheus.GaugeOpts{Name: "xpd_tracking_rejected_rows", Help: "Rows in xpd.rejected."}, labels),
		caughtUp: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "xpd_tracking_caught_up_timestamp_seconds", Help: "When this node last reached the end of xpd.queue, or began to drain it.",
		}, labels),
	}
}

func (d *Drainer) publishHealth(database string, h health) {
	d.health.Store(database, h)
	d.metrics.backlog.WithLabelValues(database).Set(float64(h.status.Backlog))
	d.metrics.rejected.WithLabelValues(database).Set(float64(h.status.Rejected))
	d.metrics.caughtUp.WithLabelValues(database).Set(float64(h.caughtUpAt.Unix()))
}

func (d *Drainer) forgetHealth(database string) {
	d.health.Delete(database)
	for _, gauge := range []*prometheus.GaugeVec{d.metrics.backlog, d.metrics.rejected, d.metrics.caughtUp} {
		gauge.DeleteLabelValues(database)
	}
}

func (d *Drainer) listFindings() []finding.Finding {
	var findings []finding.Finding
	for database, value := range d.health.Range {
		h, _ := value.(health)
		findings = append(findings, h.listFindings(fmt.Sprint(database), time.Now())...)
	}
	slices.SortFunc(findings, func(a, b finding.Finding) int { return strings.Compare(a.Problem, b.Problem) })
	return findings
}

func (h health) listFindings(database string, now time.Time) []finding.Finding {
	var findings []finding.Finding
	behind, severity := now.Sub(h.caughtUpAt), finding.SeverityWarning
	if behind >= criticalAfter {
		severity = finding.SeverityCritical
	}
	if h.lastError != "" && behind >= warnAfterFailing {
		findings = append(findings, finding.Finding{
			Code: codeNotDrained, Severity: severity,
			Problem: fmt.Sprintf("xpd cannot record the events of xpd.track in the database %s: %.300s", database, h.lastError),
			Do:      "fix the cause; the events stay in the table xpd.queue, and reports lack them until then",
		})
	} else if behind >= warnAfterBehind && h.status.Backlog > 0 {
		findings = append(findings, finding.Finding{
			Code: codeNotDrained, Severity: severity,
			Problem: fmt.Sprintf("the events of xpd.track in the database %s have had a backlog for %s, now of %s",
				database, words.CoarseDuration(behind), words.CountNoun(h.status.Backlog, "row")),
			Do: "run pgctl top to find the bottleneck, or record fewer events; the table xpd.queue grows until xpd catches up",
		})
	}
	// Conflicting merges are ordinary on shared devices, and nobody can correct them.
	reasons := slices.DeleteFunc(slices.Clone(h.status.Reasons), func(r wire.TrackingRejection) bool { return strings.HasPrefix(r.Reason, tracking.ConflictPrefix) })
	if len(reasons) > 0 && now.Sub(reasons[0].Latest) < reportRejectionFor {
		findings = append(findings, finding.Finding{
			Code: codeRejected, Severity: finding.SeverityWarning,
			Problem: fmt.Sprintf("the database %s has %s from SQL tracking, and the latest invalid row has the reason %q",
				database, words.CountNoun(h.status.Rejected, "rejected row"), reasons[0].Reason),
			Do: "read the table xpd.rejected in that database and correct the calls; then queue the rows again or delete them; " +
				"if a migration has dropped a function of the trigger, create the function again, send all orders again and cancel the deleted orders",
		})
	}
	if now.Sub(h.reusedAt) < reportRejectionFor {
		findings = append(findings, finding.Finding{
			Code: codeReusedID, Severity: finding.SeverityWarning,
			Problem: fmt.Sprintf("a new order in the database %s has the ID %.60q, which another order has too, so the orders can replace each other in reports",
				database, h.reusedOrderID),
			Do: "if several tables call xpd.track_order, give each table's order IDs a prefix, such as 'subscription-' || id",
		})
	}
	return findings
}
