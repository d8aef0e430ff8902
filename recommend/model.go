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

	maxBecause = 3                   // the number of items that explain a recommendation
	halfLife   = 14 * 24 * time.Hour // of an interaction's weight, counted back from the unit's latest interaction
	minDecay   = 0.1                 // the lowest factor to which the weight decays
)

// Model is one trained version of a model, and is immutable. Its exported fields are stored.
type Model struct {
	Settings   wire.ModelSettings
	Items      []string  // most popular first
	Neighbours sparse    // the item neighbors, for ModelBoughtTogether
	Points     points    // the item factors, for ModelALS
	Gram       []float64 // YᵀY + λI of the item factors Y, for ModelALS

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
		return nil, fmt.Errorf("decode the model: %w", err)
	}
	n, k := len(m.Items), m.Points.Factors
	if len(m.Points.Values) != n*k || len(m.Gram) != k*k || m.Neighbours.rows() != 0 && m.Neighbours.rows() != n {
		return nil, errors.New("decode the model: the sizes of its matrices do not match its items and factors")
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
	Exclude []string // items to omit from this result
	Barred  Barred   // for each item of the model, whether an item rule excludes it
	Limit   int      // the number of items to return
	Now     time.Time
	Why     bool       // if true, each result lists the items that led to it
	Scratch *[]float32 // an optional buffer that can be reused after Recommend returns
}

// Recommend returns the highest-scoring items, and fills the list up to the limit with popular items. It omits the
// items that q names or bars, and the items that the user has returned or bought. Settings.AgainDays lets a bought item reappear.
func (m *Model) Recommend(q Question) []wire.Recommended {
	interests := summarizeInterests(q.Deeds, m.Settings.Weights, m.Settings.SkipUnsigned)
	excluded := map[int32]bool{}
	exclude := func(item string) {
		if index, ok := m.indexByItem[item]; ok {
			excluded[index] = true
		}
	}
	for _, item := range slices.Concat(q.Items, q.Exclude) {
		exclude(item)
	}
	for _, i := range interests {
		mayRepeat := m.Settings.AgainDays > 0 && q.Now.After(i.bought.AddDate(0, 0, m.Settings.AgainDays))
		if i.wasReturned() || !i.bought.IsZero() && !mayRepeat {
			exclude(i.item)
		}
	}
	if len(q.Items) > 0 {
		interests = nil
		for _, item := range slices.Compact(slices.Sorted(slices.Values(q.Items))) {
			interests = append(interests, interest{item: item, strength: maxEventWeight(m.Settings)})
		}
	}
	basis := m.selectBasis(interests)
	allowed := func(item int32) bool { return !q.Barred.has(item) && !excluded[item] }
	top, contributions := m.topItems(basis, allowed, q.Limit, q.Scratch)
	result := make([]wire.Recommended, 0, q.Limit)
	for _, c := range top {
		entry := wire.Recommended{Item: m.Items[c.At]}
		if q.Why {
			entry.Because = m.explain(basis, contributions(c.At))
		}
		result, excluded[c.At] = append(result, entry), true
	}
	for item := 0; item < len(m.Items) && len(result) < q.Limit; item++ {
		if allowed(toIndex(item)) {
			result = append(result, wire.Recommended{Item: m.Items[item], Popular: true})
		}
	}
	return result
}

// maxEventWeight returns the highest weight among the event types that the model trains on.
func maxEventWeight(s wire.ModelSettings) (weight float64) {
	for _, eventType := range s.From {
		weight = max(weight, s.Weights[eventType])
	}
	return weight
}

// selectBasis returns the basis of a recommendation: the user's most recent interests in items that the model covers,
// with strengths that decay with age.
func (m *Model) selectBasis(interests []interest) []cell {
	var basis []cell
	var newest time.Time
	for _, i := range interests {
		index, known := m.indexByItem[i.item]
		if !known || i.strength == 0 {
			continue
		}
		newest = laterTime(newest, i.last)
		decay := max(minDecay, math.Exp2(-float64(newest.Sub(i.last))/float64(halfLife)))
		if basis = append(basis, cell{index, float32(i.strength * decay)}); len(basis) == MaxBasis {
			break
		}
	}
	return basis
}

// topItems returns the highest-scoring allowed items for basis. It also returns a function that computes how much each
// item in basis contributes to an item's score. scratch is an optional buffer for the scores.
func (m *Model) topItems(basis []cell, allowed func(int32) bool, limit int, scratch *[]float32) (_ []cell, contributions func(int32) []float64) {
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
		contributions, noise = m.scoreByFactors(basis, scores)
	} else {
		contributions = m.scoreByNeighbours(basis, scores)
	}
	top := topK{k: limit}
	for item, score := range scores {
		if c := (cell{toIndex(item), score}); score > noise && top.wants(c) && allowed(c.At) {
			top.offer(c)
		}
	}
	return top.cells, contributions
}

// explain returns the items in basis with the largest contributions. It omits contributions below a tenth of the
// largest.
func (m *Model) explain(basis []cell, contributions []float64) []string {
	top := topK{k: maxBecause}
	for i, share := range contributions {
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

// wants reports whether c ranks high enough to be kept.
func (b *topK) wants(c cell) bool {
	return c.Value > 0 && (len(b.cells) < b.k || c.beats(b.cells[b.k-1]))
}

// offer inserts c if it ranks high enough, and drops the lowest cell if more than k would remain.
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
