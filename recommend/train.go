package recommend

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"gonum.org/v1/gonum/floats"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/recommend/wire"
)

const (
	trialIterations = 6  // ALS iterations for each candidate regularization
	finalIterations = 4  // ALS iterations with the best regularization, on the data including the held-out interactions
	maxTrials       = 12 // the number of candidate regularizations
)

// Watcher receives the progress of a training, and can cancel the training.
type Watcher struct {
	Step func(description string) // called at the start of each step
	GoOn func() error             // the cancellation check, which is called very often; an error ends the training
}

// Train trains a model. It also returns the version's metadata, except for the version number and the times.
func Train(d *Data, w Watcher) (*Model, wire.ModelVersion, error) {
	s := d.settings
	if len(d.items) == 0 {
		message := fmt.Sprintf("no event of the type %s with the property %s occurred in the last %s: "+
			"send such events, train on a longer period (--days), or use other event types (--weights)",
			strings.Join(s.From, " or "), wire.ItemProperty, words.CountNoun(s.Days, "day"))
		return nil, wire.ModelVersion{}, errors.New(strings.Join(append([]string{message}, d.warnings...), "; "))
	}
	m := &Model{Settings: s, Items: d.items}
	v := wire.ModelVersion{Kind: s.Kind, People: d.byUser.rows(), Items: len(d.items), Factors: s.Factors, Remarks: d.warnings}
	test, tuning := holdOut(d)
	var err error
	var workspace alsWorkspace
	switch s.Kind {
	case wire.ModelALS:
		workspace = newALSWorkspace(d, w.GoOn)
		v.Regularization, err = m.tuneRegularization(d, workspace, tuning, w.Step)
	case wire.ModelBoughtTogether:
		w.Step("counting item pairs")
		m.Neighbours, err = findNeighbours(&d.byUser, len(d.items), w.GoOn)
	}
	if err != nil {
		return nil, v, err
	}
	v.Check = test.evaluate(m)
	test.restore()
	tuning.restore()
	switch s.Kind {
	case wire.ModelALS:
		w.Step("training on all data")
		workspace.byItem = d.byUser.transposed(len(d.items))
		err = workspace.alternate(m.Points, v.Regularization, finalIterations)
		m.Gram = m.Points.gram(v.Regularization)
	case wire.ModelBoughtTogether:
		m.Neighbours, err = findNeighbours(&d.byUser, len(d.items), w.GoOn)
	}
	m.buildIndex()
	return m, v, err
}

// tuneRegularization sets the factors of m to those that rank the held-out items best, and returns their
// regularization. No single value suits all data: with too much regularization a model learns only popularity, and with
// too little it does worse than popularity.
func (m *Model) tuneRegularization(d *Data, workspace alsWorkspace, hidden heldOutSet, step func(string)) (best float64, err error) {
	ceiling := maxRegularization(&d.byUser, len(d.items))
	var candidates []float64
	switch {
	case d.settings.Regularization > 0:
		candidates = []float64{d.settings.Regularization}
	case len(hidden.cells) == 0:
		candidates = []float64{ceiling / 5}
	default:
		for i := range maxTrials {
			candidates = append(candidates, ceiling/2*math.Pow(2.0/3, float64(i)))
		}
	}
	bestGain := -1.0
	for i, regularization := range candidates {
		step(fmt.Sprintf("trying regularization %d of at most %d", i+1, len(candidates)))
		candidate := Model{Items: m.Items, Points: randomPoints(len(m.Items), d.settings.Factors)}
		if err := workspace.alternate(candidate.Points, regularization, trialIterations); err != nil {
			return 0, err
		}
		candidate.Gram = candidate.Points.gram(regularization)
		if gain := hidden.dcg(&candidate); gain > bestGain {
			bestGain, best, m.Points, m.Gram = gain, regularization, candidate.Points, candidate.Gram
		} else if gain < 0.85*bestGain { // past the optimum, by more than noise
			break
		}
	}
	return best, nil
}

// maxRegularization returns the regularization at which all factors collapse to 0. That is the largest singular value
// of the matrix of 1 + strength, computed by power iteration.
func maxRegularization(byUser *sparse, items int) (value float64) {
	v := slices.Repeat([]float64{1 / math.Sqrt(float64(items))}, items)
	for range 10 {
		next := make([]float64, items)
		for user := range byUser.rows() {
			var sum float64
			for _, c := range byUser.row(user) {
				sum += confidence(c) * v[c.At]
			}
			for _, c := range byUser.row(user) {
				next[c.At] += confidence(c) * sum
			}
		}
		value = floats.Norm(next, 2)
		floats.ScaleTo(v, 1/value, next)
	}
	return math.Sqrt(value)
}

// confidence returns the weight of an interaction in ALS: 1 + strength, or 0 for a held-out interaction.
func confidence(c cell) float64 {
	if c.Value == 0 {
		return 0
	}
	return 1 + float64(c.Value)
}
