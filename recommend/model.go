package recommend

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/recommend/wire"
)

// The limits of a recommendation request.
const (
	MaxLimit     = 100
	DefaultLimit = 10
	MaxBasis     = 50 // the number of recent items on which a recommendation is based

	maxBecause = 3
	halfLife   = 14 * 24 * time.Hour // of an interaction's weight, counted back from the unit's latest interaction
	minDecay   = 0.1                 // the lowest factor to which the weight decays
)

// Model is one trained version of a model, and is immutable. Its exported fields are stored.
type Model struct {
	Settings   wire.ModelSettings
	Items      []string // most popular first
	Neighbours sparse   // the item neighbors, for ModelBoughtTogether
	Points     points   // the item factors, for ModelALS
	Gram       []float64

	indexByItem map[string]int32
}

// Encode serializes the model for Decode.
func (m *Model) Encode() ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(m)
	return b.Bytes(), err
}

// Decode deserializes a model. It returns an error if the data is truncated or inconsistent.
func Decode(stored []byte) (*Model, error) {
	var m Model
	if err := gob.NewDecoder(bytes.NewReader(stored)).Decode(&m); err != nil {
		return nil, fmt.Errorf("read a model: %w", err)
	}
	n, k := len(m.Items), m.Points.Factors
	if len(m.Points.Values) != n*k || len(m.Gram) != k*k || m.Neighbours.rows() != 0 && m.Neighbours.rows() != n {
		return nil, errors.New("read a model: its parts do not fit each other")
	}
	m.buildIndex()
	return &m, nil
}

func (m *Model) buildIndex() {
	m.indexByItem = make(map[string]int32, len(m.Items))
	for i, item := range m.Items {
		m.indexByItem[item] = toIndex(i)
	}
}

// Question is a recommendation request. Together with the model, it fully determines the result.
type Question struct {
	Deeds   []Deed   // the user's interactions
	Items   []string // if set, recommend for these items instead of the user's interactions
	Exclude []string
	Barred  Barred
	Limit   int
	Now     time.Time
	Why     bool
	Scratch *[]float32 // an optional buffer that can be reused after Recommend returns
}

// Recommend returns the highest-scoring items, and fills the list up to the limit with popular items.
func (m *Model) Recommend(q Question) []wire.Recommended {
	all := summarizeInterests(q.Deeds, m.Settings.Weights, m.Settings.SkipUnsigned)
	out := map[int32]bool{}
	leaveOut := func(item string) {
		if place, ok := m.indexByItem[item]; ok {
			out[place] = true
		}
	}
	for _, item := range slices.Concat(q.Items, q.Exclude) {
		leaveOut(item)
	}
	for _, i := range all {
		again := m.Settings.AgainDays > 0 && q.Now.After(i.bought.AddDate(0, 0, m.Settings.AgainDays))
		if i.wasReturned() || !i.bought.IsZero() && !again {
			leaveOut(i.item)
		}
	}
	if len(q.Items) > 0 {
		all = nil
		for _, item := range slices.Compact(slices.Sorted(slices.Values(q.Items))) {
			all = append(all, interest{item: item, strength: maxEventWeight(m.Settings)})
		}
	}
	basis := m.selectBasis(all)
	allowed := func(item int32) bool { return !q.Barred.has(item) && !out[item] }
	top, shares := m.topItems(basis, allowed, q.Limit, q.Scratch)
	answer := make([]wire.Recommended, 0, q.Limit)
	for _, c := range top {
		one := wire.Recommended{Item: m.Items[c.At]}
		if q.Why {
			one.Because = m.explain(basis, shares(c.At))
		}
		answer, out[c.At] = append(answer, one), true
	}
	for item := 0; item < len(m.Items) && len(answer) < q.Limit; item++ {
		if allowed(toIndex(item)) {
			answer = append(answer, wire.Recommended{Item: m.Items[item], Popular: true})
		}
	}
	return answer
}

// maxEventWeight returns the highest weight among the event types that the model trains on.
func maxEventWeight(s wire.ModelSettings) (weight float64) {
	for _, eventType := range s.From {
		weight = max(weight, s.Weights[eventType])
	}
	return weight
}

// selectBasis returns the user's most recent interests in items that the model knows, with strengths that decay with
// age.
func (m *Model) selectBasis(all []interest) []cell {
	var basis []cell
	var newest time.Time
	for _, i := range all {
		place, known := m.indexByItem[i.item]
		if !known || i.strength == 0 {
			continue
		}
		newest = later(newest, i.last)
		left := max(minDecay, math.Exp2(-float64(newest.Sub(i.last))/float64(halfLife)))
		if basis = append(basis, cell{place, float32(i.strength * left)}); len(basis) == MaxBasis {
			break
		}
	}
	return basis
}

// topItems returns the highest-scoring allowed items for basis. It also returns a function that computes how much each
// item in basis contributes to an item's score.
func (m *Model) topItems(basis []cell, allowed func(int32) bool, most int, scratch *[]float32) (_ []cell, shares func(int32) []float64) {
	if len(basis) == 0 || m.Points.Factors == 0 && m.Neighbours.rows() == 0 {
		return nil, nil
	}
	if scratch == nil {
		scratch = new([]float32)
	}
	*scratch = slices.Grow((*scratch)[:0], len(m.Items))[:len(m.Items)]
	scores := *scratch
	clear(scores)
	var noise float32
	if m.Points.Factors > 0 {
		shares, noise = m.scoreByFactors(basis, scores)
	} else {
		shares = m.scoreByNeighbours(basis, scores)
	}
	top := topK{k: most}
	for item, score := range scores {
		if c := (cell{toIndex(item), score}); score > noise && top.wants(c) && allowed(c.At) {
			top.offer(c)
		}
	}
	return top.cells, shares
}

// explain returns the items in basis with the largest contributions. It omits contributions below a tenth of the
// largest.
func (m *Model) explain(basis []cell, shares []float64) []string {
	top := topK{k: maxBecause}
	for i, share := range shares {
		top.offer(cell{basis[i].At, float32(share)})
	}
	var items []string
	for _, c := range top.cells {
		if c.Value >= top.cells[0].Value/10 {
			items = append(items, m.Items[c.At])
		}
	}
	return items
}

// topK keeps the cells with the highest positive values, in descending order. Ties go to the more popular item.
type topK struct {
	k     int
	cells []cell
}

func (c cell) beats(o cell) bool { return c.Value > o.Value || c.Value == o.Value && c.At < o.At }

func (b *topK) wants(c cell) bool {
	return c.Value > 0 && (len(b.cells) < b.k || c.beats(b.cells[b.k-1]))
}

func (b *topK) offer(c cell) {
	if !b.wants(c) {
		return
	}
	if len(b.cells) < b.k {
		b.cells = append(b.cells, c)
	}
	i := len(b.cells) - 1
	for ; i > 0 && c.beats(b.cells[i-1]); i-- {
		b.cells[i] = b.cells[i-1]
	}
	b.cells[i] = c
}
