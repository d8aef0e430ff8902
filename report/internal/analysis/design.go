package analysis

import (
	"cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// Design is how the treatments of a run are compared. It remembers what it has measured until it
// has judged that, so each report needs one of its own.
type Design struct {
	e       experiment.Experiment
	weights []Weight
	plan    *content.Plan // how far a planned run is, once that is known
	tests   map[*content.Comparison]tested
	errors  map[*stats.Number]stats.Number // of the weighted values of results
}

// NewDesign takes an experiment as one of its runs had it, and the weights of its versions.
func NewDesign(e experiment.Experiment, weights []Weight) *Design {
	return &Design{e: e, weights: weights, tests: map[*content.Comparison]tested{}, errors: map[*stats.Number]stats.Number{}}
}

// tested is how a comparison was made, so that it can be made again with other intervals.
type tested struct {
	test       test
	by         rule                    // that it is judged by; nil: not yet
	sounder    test                    // for the intervals that are shown; nil: test
	units      int64                   // of both treatments
	fewest     int64                   // of one of them
	throughout bool                    // the treatment ran in all strata that count
	higher     func() (float64, error) // the chance that the treatment has the higher value; nil: by the test
}

func (d *Design) over() bool { return !d.e.Run.StoppedAt.IsZero() }

// watching returns the rule by which results hold at any time.
func (d *Design) watching() rule {
	return anyTime{cmp.Or(d.e.ExpectedUnits, d.e.PlannedUnits, TunedUnits)}
}

// rule returns the one by which results are judged.
func (d *Design) rule() rule {
	if d.e.FixedHorizon {
		return once{}
	}
	return d.watching()
}

// judgeBy changes the rule by which a metric that d has measured is judged.
func (d *Design) judgeBy(m content.Metric, by rule) {
	for _, in := range m.Currencies() {
		for _, c := range in.Comparisons() {
			how := d.tests[c]
			how.by = by
			d.tests[c] = how
		}
	}
}
