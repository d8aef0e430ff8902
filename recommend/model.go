package recommend

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// Bounds of a question.
const (
	MaxLimit     = 100
	DefaultLimit = 10
	MaxBasis     = 50 // items that an answer goes by: the latest

	maxBecause = 3
	halfLife   = 14 * 24 * time.Hour // of a deed, counted back from the unit's last
	faintest   = 0.1                 // what is left of the oldest
)

// Model is one version, which never changes. Its exported fields are what is stored.
type Model struct {
	Settings   client.ModelSettings
	Items      []string // the most popular first
	Neighbours sparse   // of ModelBoughtTogether
	Points     points   // of ModelALS
	Gram       []float64

	places map[string]int32
}

// Encode returns what Decode reads.
func (m *Model) Encode() ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(m)
	return b.Bytes(), err
}

// Decode refuses what is not whole.
func Decode(stored []byte) (*Model, error) {
	var m Model
	if err := gob.NewDecoder(bytes.NewReader(stored)).Decode(&m); err != nil {
		return nil, fmt.Errorf("read a model: %w", err)
	}
	n, k := len(m.Items), m.Points.Factors
	if len(m.Points.Values) != n*k || len(m.Gram) != k*k || m.Neighbours.rows() != 0 && m.Neighbours.rows() != n {
		return nil, errors.New("read a model: its parts do not fit each other")
	}
	m.number()
	return &m, nil
}

func (m *Model) number() {
	m.places = make(map[string]int32, len(m.Items))
	for i, item := range m.Items {
		m.places[item] = index(i)
	}
}

// Question is all that an answer depends on, beside the model.
type Question struct {
	Deeds   []Deed   // of the person
	Items   []string // to go by, in place of what the deeds say
	Exclude []string
	Barred  Barred
	Limit   int
	Now     time.Time
	Why     bool
	Scratch *[]float32 // may be given again once Recommend has returned; may be nil
}

// Recommend returns the best items, and after them popular ones until there are enough.
func (m *Model) Recommend(q Question) []client.Recommended {
	all := interests(q.Deeds, m.Settings.Weights, m.Settings.SkipUnsigned)
	out := map[int32]bool{}
	leaveOut := func(item string) {
		if place, ok := m.places[item]; ok {
			out[place] = true
		}
	}
	for _, item := range slices.Concat(q.Items, q.Exclude) {
		leaveOut(item)
	}
	for _, i := range all {
		again := m.Settings.AgainDays > 0 && q.Now.After(i.bought.AddDate(0, 0, m.Settings.AgainDays))
		if i.gaveBack() || !i.bought.IsZero() && !again {
			leaveOut(i.item)
		}
	}
	if len(q.Items) > 0 {
		all = nil
		for _, item := range slices.Compact(slices.Sorted(slices.Values(q.Items))) {
			all = append(all, interest{item: item, strength: heaviest(m.Settings)})
		}
	}
	basis := m.basis(all)
	allowed := func(item int32) bool { return !q.Barred.has(item) && !out[item] }
	top, shares := m.best(basis, allowed, q.Limit, q.Scratch)
	answer := make([]client.Recommended, 0, q.Limit)
	for _, c := range top {
		one := client.Recommended{Item: m.Items[c.At]}
		if q.Why {
			one.Because = m.because(basis, shares(c.At))
		}
		answer, out[c.At] = append(answer, one), true
	}
	for item := 0; item < len(m.Items) && len(answer) < q.Limit; item++ {
		if allowed(index(item)) {
			answer = append(answer, client.Recommended{Item: m.Items[item], Popular: true})
		}
	}
	return answer
}

// heaviest is the weight of the event that tells the model most.
func heaviest(s client.ModelSettings) (weight float64) {
	for _, eventType := range s.From {
		weight = max(weight, s.Weights[eventType])
	}
	return weight
}

// basis returns the latest interests in items that the model knows, the older the fainter.
func (m *Model) basis(all []interest) []cell {
	var basis []cell
	var newest time.Time
	for _, i := range all {
		place, known := m.places[i.item]
		if !known || i.strength == 0 {
			continue
		}
		newest = later(newest, i.last)
		left := max(faintest, math.Exp2(-float64(newest.Sub(i.last))/float64(halfLife)))
		if basis = append(basis, cell{place, float32(i.strength * left)}); len(basis) == MaxBasis {
			break
		}
	}
	return basis
}

// best returns the items that the basis speaks for most, and what tells each of the basis' share in one.
func (m *Model) best(basis []cell, allowed func(int32) bool, most int, scratch *[]float32) (_ []cell, shares func(int32) []float64) {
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
	top := best{most: most}
	for item, score := range scores {
		if c := (cell{index(item), score}); score > noise && top.wants(c) && allowed(c.At) {
			top.offer(c)
		}
	}
	return top.cells, shares
}

// because names the items with the largest shares, but none whose share is slight beside the first.
func (m *Model) because(basis []cell, shares []float64) []string {
	top := best{most: maxBecause}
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

// best keeps the cells with the highest values above 0, in order. Of equal ones the more popular item wins.
type best struct {
	most  int
	cells []cell
}

func (c cell) beats(o cell) bool { return c.Value > o.Value || c.Value == o.Value && c.At < o.At }

func (b *best) wants(c cell) bool {
	return c.Value > 0 && (len(b.cells) < b.most || c.beats(b.cells[b.most-1]))
}

func (b *best) offer(c cell) {
	if !b.wants(c) {
		return
	}
	if len(b.cells) < b.most {
		b.cells = append(b.cells, c)
	}
	i := len(b.cells) - 1
	for ; i > 0 && c.beats(b.cells[i-1]); i-- {
		b.cells[i] = b.cells[i-1]
	}
	b.cells[i] = c
}
