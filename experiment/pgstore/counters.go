package pgstore

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/experiment"
)

// maxLabeled limits the number of experiments that have their own Prometheus series.
const maxLabeled = 200

// outcomePending is the label of an exposure that is kept until its assignment arrives.
const outcomePending experiment.ExposureOutcome = "pending"

// experimentCounters holds the per-experiment Prometheus counters. The counters are resolved when the definitions
// change, so counting takes no lock, and a key that a client sends never creates a series.
type experimentCounters struct {
	units, exposures, ruleFailures *prometheus.CounterVec

	others  *counterSet // with empty labels, for experiments without their own series
	current atomic.Pointer[counterIndex]
}

// counterIndex finds the counters of an experiment by the experiment's key or by the ID of its current run.
type counterIndex struct {
	byKey map[string]*counterSet
	byRun map[int32]*counterSet
}

// counterSet holds the counters of one experiment.
type counterSet struct {
	units        map[int16]prometheus.Counter // by treatment number
	treatments   map[string]bool              // the treatment keys
	exposures    map[experiment.ExposureOutcome]prometheus.Counter
	ruleFailures prometheus.Counter
}

func newExperimentCounters(f promauto.Factory) *experimentCounters {
	t := &experimentCounters{
		units: f.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_experiment_units_total", Help: "Number of units that this node has enrolled, by experiment and treatment.",
		}, []string{"experiment", "treatment"}),
		exposures: f.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_experiment_exposures_total", Help: "Number of exposures that clients reported to this node, by experiment and outcome.",
		}, []string{"experiment", "outcome"}),
		ruleFailures: f.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_rule_failures_total", Help: "Number of targeting rule evaluations that failed, so that the unit got no treatment.",
		}, []string{"experiment"}),
	}
	t.others = t.newCounterSet("", []experiment.Treatment{{}})
	t.others.exposures[experiment.ExposureUnknownExperiment] = t.exposures.WithLabelValues("", string(experiment.ExposureUnknownExperiment))
	t.current.Store(&counterIndex{})
	return t
}

// newCounterSet creates an experiment's series at 0, because Prometheus sees no increase in a series that starts
// higher.
func (t *experimentCounters) newCounterSet(key string, treatments []experiment.Treatment) *counterSet {
	e := &counterSet{
		units: map[int16]prometheus.Counter{}, treatments: map[string]bool{}, exposures: make(map[experiment.ExposureOutcome]prometheus.Counter),
		ruleFailures: t.ruleFailures.WithLabelValues(key),
	}
	for _, tr := range treatments {
		e.units[tr.No], e.treatments[tr.Key] = t.units.WithLabelValues(key, tr.Key), true
	}
	for _, o := range []experiment.ExposureOutcome{experiment.ExposureConfirmed, experiment.ExposureAlready, experiment.ExposureNotAssigned, outcomePending} {
		e.exposures[o] = t.exposures.WithLabelValues(key, string(o))
	}
	return e
}

// syncSeries creates series for the first maxLabeled running experiments and deletes all other experiments' series. The
// caller must hold Store.loading.
func (t *experimentCounters) syncSeries(running []*experiment.Experiment) {
	next := &counterIndex{byKey: map[string]*counterSet{}, byRun: map[int32]*counterSet{}}
	for _, e := range running[:min(len(running), maxLabeled)] {
		next.byKey[e.Key] = t.newCounterSet(e.Key, e.Treatments)
		next.byRun[e.Run.ID] = next.byKey[e.Key]
	}
	for key, previous := range t.current.Swap(next).byKey {
		current := next.byKey[key]
		for treatment := range previous.treatments {
			if current == nil || !current.treatments[treatment] {
				t.units.DeleteLabelValues(key, treatment)
			}
		}
		if current == nil {
			t.exposures.DeletePartialMatch(prometheus.Labels{"experiment": key})
			t.ruleFailures.DeleteLabelValues(key)
		}
	}
}

// forExperiment returns the counters of an experiment, or the shared unlabeled counters if the experiment has no series of its own.
func (t *experimentCounters) forExperiment(key string) *counterSet {
	if e := t.current.Load().byKey[key]; e != nil {
		return e
	}
	return t.others
}

func (t *experimentCounters) countEnrollments(assignments ...experiment.Assignment) {
	for _, a := range assignments {
		if e := t.current.Load().byRun[a.RunID]; e != nil && e.units[a.Treatment] != nil {
			e.units[a.Treatment].Inc()
		} else {
			t.others.units[0].Inc()
		}
	}
}

func (t *experimentCounters) countExposure(r experiment.ExposureResult) {
	if r.Pending {
		r.Outcome = outcomePending
	}
	if c := t.forExperiment(r.Experiment).exposures[r.Outcome]; c != nil {
		c.Inc()
	}
}
