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
	trialIterations = 6 // ALS iterations for each candidate regularization
	finalIterations = 4 // ALS iterations with the best regularization, on the data including the held-out interactions
	maxTrials       = 12
)

// Watcher receives the progress of a training, and can cancel the training.
type Watcher struct {
	Step func(doing string)
	GoOn func() error // called very often; an error ends the training
}

// Train trains a model. It also returns the version's metadata, except for the version number and the times.
func Train(d *Data, w Watcher) (*Model, wire.ModelVersion, error) {
	s := d.settings
	if len(d.items) == 0 {
		why := fmt.Sprintf("there is no event of the type %s with the property %s in the last %s: send some, or reach further back (--days) or name other types (--weights)",
			strings.Join(s.From, " or "), wire.ItemProperty, words.Counted(s.Days, "day"))
		return nil, wire.ModelVersion{}, errors.New(strings.Join(append([]string{why}, d.warnings...), "; "))
	}
	m := &Model{Settings: s, Items: d.items}
	v := wire.ModelVersion{Kind: s.Kind, People: d.people.rows(), Items: len(d.items), Factors: s.Factors, Remarks: d.warnings}
	test, tuning := holdOut(d)
	var err error
	var workspace alsWorkspace
	switch s.Kind {
	case wire.ModelALS:
		workspace = newALSWorkspace(d, w.GoOn)
		v.Regularization, err = m.tuneRegularization(d, workspace, tuning, w.Step)
	case wire.ModelBoughtTogether:
		w.Step("counts pairs")
		m.Neighbours, err = findNeighbours(&d.people, len(d.items), w.GoOn)
	}
	if err != nil {
		return nil, v, err
	}
	v.Check = test.evaluate(m)
	test.restore()
	tuning.restore()
	switch s.Kind {
	case wire.ModelALS:
		w.Step("learns from all")
		workspace.byItem = d.people.transposed(len(d.items))
		err = workspace.alternate(m.Points, v.Regularization, finalIterations)
		m.Gram = m.Points.gram(v.Regularization)
	case wire.ModelBoughtTogether:
		m.Neighbours, err = findNeighbours(&d.people, len(d.items), w.GoOn)
	}
	m.buildIndex()
	return m, v, err
}

// tuneRegularization sets the factors of m to those that rank the held-out items best, and returns their
// regularization. No single value suits all data: with too much regularization a model learns only popularity, and with
// too little it does worse than that.
func (m *Model) tuneRegularization(d *Data, workspace alsWorkspace, hidden heldOutSet, step func(string)) (found float64, err error) {
	ceiling := maxRegularization(&d.people, len(d.items))
	var tries []float64
	switch {
	case d.settings.Regularization > 0:
		tries = []float64{d.settings.Regularization}
	case len(hidden.cells) == 0:
		tries = []float64{ceiling / 5}
	default:
		for i := range maxTrials {
			tries = append(tries, ceiling/2*math.Pow(2.0/3, float64(i)))
		}
	}
	top := -1.0
	for i, regularization := range tries {
		step(fmt.Sprintf("tries regularization %d of at most %d", i+1, len(tries)))
		try := Model{Items: m.Items, Points: randomPoints(len(m.Items), d.settings.Factors)}
		if err := workspace.alternate(try.Points, regularization, trialIterations); err != nil {
			return 0, err
		}
		try.Gram = try.Points.gram(regularization)
		if gain := hidden.dcg(&try); gain > top {
			top, found, m.Points, m.Gram = gain, regularization, try.Points, try.Gram
		} else if gain < 0.85*top { // past the optimum, by more than noise
			break
		}
	}
	return found, nil
}

// maxRegularization returns the regularization at which all factors collapse to 0. That is the largest singular value
// of the matrix of 1 + strength, computed by power iteration.
func maxRegularization(people *sparse, items int) (value float64) {
	v := slices.Repeat([]float64{1 / math.Sqrt(float64(items))}, items)
	for range 10 {
		next := make([]float64, items)
		for person := range people.rows() {
			var sum float64
			for _, c := range people.row(person) {
				sum += confidence(c) * v[c.At]
			}
			for _, c := range people.row(person) {
				next[c.At] += confidence(c) * sum
			}
		}
		value = floats.Norm(next, 2)
		floats.ScaleTo(v, 1/value, next)
	}
	return math.Sqrt(value)
}

func confidence(c cell) float64 {
	if c.Value == 0 {
		return 0
	}
	return 1 + float64(c.Value)
}
