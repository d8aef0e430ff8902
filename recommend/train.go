package recommend

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"gonum.org/v1/gonum/floats"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/words"
)

const (
	tryRounds  = 6 // of alternating, with each regularization
	lastRounds = 4 // with the best one, once nothing is hidden any more
	maxTries   = 12
)

// Watcher follows a training.
type Watcher struct {
	Step func(doing string)
	GoOn func() error // is asked very often; an error ends the training
}

// Train makes a model, and says what there is to say of it but for its number and times.
func Train(d *Data, w Watcher) (*Model, client.ModelVersion, error) {
	s := d.settings
	if len(d.items) == 0 {
		why := fmt.Sprintf("there is no event of the type %s with the property %s in the last %s: send some, or reach further back (--days) or name other types (--weights)",
			strings.Join(s.From, " or "), client.ItemProperty, words.Counted(s.Days, "day"))
		return nil, client.ModelVersion{}, errors.New(strings.Join(append([]string{why}, d.remarks...), "; "))
	}
	m := &Model{Settings: s, Items: d.items}
	v := client.ModelVersion{Kind: s.Kind, People: d.people.rows(), Items: len(d.items), Factors: s.Factors, Remarks: d.remarks}
	checked, tried := hide(d)
	var err error
	var both sides
	switch s.Kind {
	case client.ModelALS:
		both = newSides(d, w.GoOn)
		v.Regularization, err = m.search(d, both, tried, w.Step)
	case client.ModelBoughtTogether:
		w.Step("counts pairs")
		m.Neighbours, err = neighbours(&d.people, len(d.items), w.GoOn)
	}
	if err != nil {
		return nil, v, err
	}
	v.Check = checked.check(m)
	checked.putBack()
	tried.putBack()
	switch s.Kind {
	case client.ModelALS:
		w.Step("learns from all")
		both.byItem = d.people.transposed(len(d.items))
		err = both.alternate(m.Points, v.Regularization, lastRounds)
		m.Gram = m.Points.gram(v.Regularization)
	case client.ModelBoughtTogether:
		m.Neighbours, err = neighbours(&d.people, len(d.items), w.GoOn)
	}
	m.number()
	return m, v, err
}

// search gives m the factors that find hidden items best, and returns their regularization. None
// suits all shops: with too much a model knows only what is popular, with too little it does worse than that.
func (m *Model) search(d *Data, both sides, hidden hiding, step func(string)) (found float64, err error) {
	ceiling := collapse(&d.people, len(d.items))
	var tries []float64
	switch {
	case d.settings.Regularization > 0:
		tries = []float64{d.settings.Regularization}
	case len(hidden.cells) == 0:
		tries = []float64{ceiling / 5}
	default:
		for i := range maxTries {
			tries = append(tries, ceiling/2*math.Pow(2.0/3, float64(i)))
		}
	}
	top := -1.0
	for i, regularization := range tries {
		step(fmt.Sprintf("tries regularization %d of at most %d", i+1, len(tries)))
		try := Model{Items: m.Items, Points: randomPoints(len(m.Items), d.settings.Factors)}
		if err := both.alternate(try.Points, regularization, tryRounds); err != nil {
			return 0, err
		}
		try.Gram = try.Points.gram(regularization)
		if gain := hidden.gain(&try); gain > top {
			top, found, m.Points, m.Gram = gain, regularization, try.Points, try.Gram
		} else if gain < 0.85*top { // past the peak, and by more than chance
			break
		}
	}
	return found, nil
}

// collapse returns the regularization from which all points are 0: the largest singular value of
// the matrix of 1 + strength, by power iteration.
func collapse(people *sparse, items int) (value float64) {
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
