package analysis

import (
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// Design is how the treatments of a run are compared. It remembers what it has measured until it
// has judged that, so each report needs one of its own.
type Design struct {
	e       experiment.Experiment
	weights []Weight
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
	sounder    test                    // for the intervals that are shown; nil: test
	units      int64                   // of both treatments
	fewest     int64                   // of one of them
	throughout bool                    // the treatment ran in all strata that count
	higher     func() (float64, error) // the chance that the treatment has the higher value; nil: by the test
}

func (d *Design) over() bool { return !d.e.Run.StoppedAt.IsZero() }

// watching returns the rule by which results hold at any time.
func (d *Design) watching() rule { return anyTime{TunedUnits} }

// rule returns the one by which results are judged.
func (d *Design) rule() rule {
	if d.e.FixedHorizon {
		return once{}
	}
	return d.watching()
}

// waiting reports whether nothing is to be said yet.
func (d *Design) waiting() bool { return d.e.FixedHorizon && !d.over() }
