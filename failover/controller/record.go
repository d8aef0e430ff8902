package controller

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/failover"
)

// metrics holds the controller's Prometheus metrics. Every label has a small, fixed set of values.
type metrics struct {
	leading   prometheus.Gauge
	phases    *prometheus.HistogramVec
	completed *prometheus.CounterVec
	pause     prometheus.Histogram
	orders    *prometheus.CounterVec
}

func newMetrics(reg prometheus.Registerer, log Log) *metrics {
	f := promauto.With(reg)
	durations := []float64{0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2, 3, 5, 10, 30, 60}
	f.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_failover_epoch",
		Help: "Epoch of the current primary, as known to this node.",
	}, func() float64 {
		s, _ := log.State()
		return float64(s.Primary.Epoch)
	})
	m := &metrics{
		leading: f.NewGauge(prometheus.GaugeOpts{
			Name: "xpd_failover_leading",
			Help: "1 while this node is the Raft leader and makes failover decisions, otherwise 0.",
		}),
		phases: f.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "xpd_failover_phase_duration_seconds",
			Help:    "Duration of each phase of the cluster operations, such as failovers, that this node ran as Raft leader.",
			Buckets: durations,
		}, []string{"kind", "phase"}),
		completed: f.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_failover_operations_total",
			Help: "Cluster operations that ended while this node was the Raft leader, by kind. Aborted operations are a separate kind.",
		}, []string{"kind"}),
		pause: f.NewHistogram(prometheus.HistogramOpts{
			Name:    "xpd_failover_pause_seconds",
			Help:    "Time from the decision to stop writes on the primary until a primary accepted writes again.",
			Buckets: durations,
		}),
		orders: f.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_failover_orders_total",
			Help: "Orders (commands to a node's agent) that this node sent as Raft leader, by kind and result.",
		}, []string{"kind", "result"}),
	}
	m.completed.WithLabelValues(string(failover.KindFailover)) // Start at 0, so that Prometheus sees the first failover as an increase.
	return m
}

// recordChange logs the changes from prev to next, which this node decided, and updates the metrics.
func (c *Controller) recordChange(ctx context.Context, prev, next failover.State) {
	if op := next.Op; op != nil {
		c.recordSteps(ctx, prev.Op, *op)
	}
	for _, e := range newEvents(prev.History, next.History) {
		c.o.Logger.InfoContext(ctx, "cluster changed", "kind", e.Kind, "epoch", e.Epoch,
			"node", e.Node, "from", e.From, "reason", e.Reason, "took", e.Took)
		if len(e.Steps) == 0 {
			continue // The event is not an operation, but for example a change of the sync set.
		}
		c.metrics.completed.WithLabelValues(e.Kind).Inc()
		if prev.Op != nil {
			ended := *prev.Op
			ended.Steps = e.Steps
			c.recordSteps(ctx, prev.Op, ended)
		}
		if d, paused := writePause(e); paused {
			c.metrics.pause.Observe(d.Seconds())
		}
	}
}

// recordSteps logs and measures the phases that op has entered since its earlier version prev.
func (c *Controller) recordSteps(ctx context.Context, prev *failover.Operation, op failover.Operation) {
	known := 0
	if prev != nil && prev.ID == op.ID {
		known = min(len(prev.Steps), len(op.Steps))
	}
	for i := known; i < len(op.Steps); i++ {
		step := op.Steps[i]
		c.o.Logger.InfoContext(ctx, "phase entered", "op", op.ID, "kind", op.Kind,
			"epoch", step.Epoch, "phase", step.Phase, "from", op.From, "to", op.To, "reason", op.Reason)
		if i > 0 {
			last := op.Steps[i-1]
			c.metrics.phases.WithLabelValues(string(op.Kind), string(last.Phase)).
				Observe(max(0, step.At.Sub(last.At)).Seconds())
		}
	}
}

// newEvents returns the events of next that follow the last event of prev.
func newEvents(prev, next []failover.Event) []failover.Event {
	if len(prev) == 0 {
		return next
	}
	last := prev[len(prev)-1]
	for i, e := range slices.Backward(next) {
		if reflect.DeepEqual(e, last) {
			return next[i+1:]
		}
	}
	return next
}

// writePause returns how long the operation that ended with e blocked writes, from the first phase in which the primary
// accepted no clients. paused is false unless the operation is a failover, switchover or restart with such a phase.
func writePause(e failover.Event) (duration time.Duration, paused bool) {
	if !slices.Contains([]string{string(failover.KindFailover), string(failover.KindSwitchover), string(failover.KindRestart)}, e.Kind) {
		return 0, false
	}
	for _, step := range e.Steps {
		if !slices.Contains([]failover.Phase{failover.PhaseCheckpoint, failover.PhaseRepoint, failover.PhaseRestart, failover.PhaseOpen}, step.Phase) {
			return max(0, e.At.Sub(step.At)), true
		}
	}
	return 0, false
}
