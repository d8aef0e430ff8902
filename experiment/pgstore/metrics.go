package pgstore

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/experiment"
)

// These constants are all values of the label "group", which names a group commit queue.
const (
	groupLookup     = "lookup"
	groupAssignment = "assignment"
	groupExposure   = "exposure"
	groupEvent      = "event"
	groupAlias      = "alias"
)

type metrics struct {
	groupSize     *prometheus.HistogramVec
	groupWait     *prometheus.HistogramVec
	groupDuration *prometheus.HistogramVec
	overloaded    *prometheus.CounterVec
	experiments   *experimentCounters
	cacheHits     prometheus.Counter
	cacheMisses   prometheus.Counter

	mergeConflicts prometheus.Counter
}

// groupMetrics are the metrics of one group commit.
type groupMetrics struct {
	size, wait, duration prometheus.Observer
	overloaded           prometheus.Counter
}

func newMetrics(s *Store, reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	f.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_unit_cache_entries",
		Help: "Number of units in this node's unit cache.",
	}, func() float64 { return float64(s.cache.units.Len()) })
	f.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_definitions_version",
		Help: "Version of the experiment definitions that this node serves, or 0 before the first load.",
	}, func() float64 {
		if snap := s.snapshot.Load(); snap != nil {
			return float64(snap.Version())
		}
		return 0
	})
	f.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_definitions_age_seconds",
		Help: "Time since this node last confirmed that its experiment definitions are current, or -1 before the first load.",
	}, s.snapshotAge)
	seconds := prometheus.ExponentialBuckets(0.0001, 2, 16)
	return &metrics{
		groupSize: f.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "xpd_group_size",
			Help:    "Number of units or events in one group commit batch.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 11),
		}, []string{"group"}),
		groupWait: f.NewHistogramVec(prometheus.HistogramOpts{
			Name: "xpd_group_wait_seconds", Help: "Time that a request waited in a group commit queue before its batch started.", Buckets: seconds,
		}, []string{"group"}),
		groupDuration: f.NewHistogramVec(prometheus.HistogramOpts{
			Name: "xpd_group_flush_seconds", Help: "Time from the start of a group commit batch until the batch was durable.", Buckets: seconds,
		}, []string{"group"}),
		overloaded: f.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_group_overloaded_total", Help: "Number of requests that were rejected because a group commit queue was full.",
		}, []string{"group"}),
		experiments: newExperimentCounters(f),
		cacheHits: f.NewCounter(prometheus.CounterOpts{
			Name: "xpd_unit_cache_hits_total", Help: "Number of unit lookups that were served from the cache.",
		}),
		cacheMisses: f.NewCounter(prometheus.CounterOpts{
			Name: "xpd_unit_cache_misses_total", Help: "Number of unit lookups that had to read from the database.",
		}),
		mergeConflicts: f.NewCounter(prometheus.CounterOpts{
			Name: "xpd_merge_conflicts_total", Help: "Number of merges whose IDs stayed separate, as on a shared device.",
		}),
	}
}

func (m *metrics) group(name string) groupMetrics {
	return groupMetrics{
		size:       m.groupSize.WithLabelValues(name),
		wait:       m.groupWait.WithLabelValues(name),
		duration:   m.groupDuration.WithLabelValues(name),
		overloaded: m.overloaded.WithLabelValues(name),
	}
}

// countRuleFailures counts the decisions whose targeting rule failed.
func (m *metrics) countRuleFailures(decisions []experiment.Decision) {
	for _, d := range decisions {
		if d.Reason == experiment.ReasonRuleFailed {
			m.experiments.forExperiment(d.Experiment).ruleFailures.Inc()
		}
	}
}
