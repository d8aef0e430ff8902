package recommend

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/recommend/wire"
)

// Limits caps the memory of a training, regardless of the amount of input.
type Limits struct {
	People int
	Pairs  int // user-item pairs
	Items  int // items in a model; the most popular are kept
	Met    int // distinct items that are tracked as candidates for the model
	OneHas int // items per user; a user with more is treated as a bot
}

// DefaultLimits returns the limits that docs/experiments/recommendations.md documents.
func DefaultLimits() Limits {
	return Limits{People: 500_000, Pairs: 5_000_000, Items: 50_000, Met: 250_000, OneHas: 1000}
}

// cell is an entry of a sparse row: a column index and its value.
type cell struct {
	At    int32
	Value float32
}

// sparse is a matrix in compressed sparse row format. Its field names are part of the stored model.
type sparse struct {
	Ends  []int32 // the end of each row in Cells
	Cells []cell
}

func (m *sparse) rows() int { return len(m.Ends) }

func (m *sparse) row(i int) []cell {
	if i == 0 {
		return m.Cells[:m.Ends[0]]
	}
	return m.Cells[m.Ends[i-1]:m.Ends[i]]
}

func (m *sparse) endRow() { m.Ends = append(m.Ends, toIndex(len(m.Cells))) }

func toIndex(i int) int32 { return int32(i) } //nolint:gosec // Limits keeps all indexes far below the maximum

func (m *sparse) transposed(columns int) *sparse {
	t := &sparse{Ends: make([]int32, columns), Cells: make([]cell, len(m.Cells))}
	for _, c := range m.Cells {
		t.Ends[c.At]++
	}
	var start int32
	for i, n := range t.Ends {
		t.Ends[i], start = start, start+n
	}
	for i := range m.rows() {
		for _, c := range m.row(i) {
			t.Cells[t.Ends[c.At]] = cell{toIndex(i), c.Value}
			t.Ends[c.At]++
		}
	}
	return t
}

// Data is the training data: a user-item matrix of interaction strengths.
type Data struct {
	settings wire.ModelSettings
	items    []string // most popular first
	people   sparse   // one row per user; a value of 0 marks a held-out interaction
	warnings []string
}

// Gatherer builds Data from interactions. It accepts users until it reaches its limits, so users must arrive in random
// order for the sample to be unbiased.
type Gatherer struct {
	data        Data
	limits      Limits
	weights     map[string]float64
	indexByItem map[string]int32

	person          []Deed
	bots, overLimit int
}

// NewGatherer returns an empty Gatherer. The settings must come from Complete.
func NewGatherer(s wire.ModelSettings, l Limits) *Gatherer {
	g := &Gatherer{data: Data{settings: s}, limits: l, weights: map[string]float64{}, indexByItem: map[string]int32{}}
	for _, eventType := range s.From {
		g.weights[eventType] = s.Weights[eventType]
	}
	return g
}

// maxInteractions returns an upper bound on the Deeds of a user who is not a bot: one for each event type and item,
// both signed and unsigned.
func (g *Gatherer) maxInteractions() int { return 2 * (len(g.weights) + 2) * g.limits.OneHas }

// Add adds an interaction of the current user.
func (g *Gatherer) Add(d Deed) {
	if len(g.person) <= g.maxInteractions() {
		g.person = append(g.person, d)
	}
}

// EndPerson finishes the current user. The next interaction belongs to a new user.
func (g *Gatherer) EndPerson() {
	deeds, people := g.person, &g.data.people
	g.person = g.person[:0]
	all := summarizeInterests(deeds, g.weights, g.data.settings.SkipUnsigned)
	switch {
	case len(all) == 0:
		return
	case len(all) > g.limits.OneHas:
		g.bots++
		return
	case g.overLimit > 0 || people.rows() == g.limits.People || len(people.Cells)+len(all) > g.limits.Pairs:
		g.overLimit++
		return
	}
	before := len(people.Cells)
	for _, i := range all {
		if i.strength == 0 {
			continue
		}
		if place, ok := g.itemIndex(i.item); ok {
			people.Cells = append(people.Cells, cell{place, float32(i.strength)})
		}
	}
	if len(people.Cells) > before {
		people.endRow()
	}
}

// itemIndex returns the index of an item, and assigns one to a new item. It returns false for an invalid ID, and for a
// new item once Limits.Met is reached, because an item that first appears so late is rare.
func (g *Gatherer) itemIndex(item string) (int32, bool) {
	place, ok := g.indexByItem[item]
	if ok || len(g.indexByItem) == g.limits.Met || !isValidItem(item) {
		return place, ok
	}
	place = toIndex(len(g.indexByItem))
	g.indexByItem[item], g.data.items = place, append(g.data.items, item)
	return place, true
}

// Data finishes the last user and returns the training data.
func (g *Gatherer) Data() *Data {
	g.EndPerson()
	d := g.data
	if g.bots > 0 {
		d.warnings = append(d.warnings, fmt.Sprintf("left out as bots: %s with more than %s", words.Counted(int64(g.bots), "unit"), words.Counted(int64(g.limits.OneHas), "item")))
	}
	if g.overLimit > 0 {
		d.warnings = append(d.warnings, fmt.Sprintf("it has learnt from a random sample, and left out %s", words.Counted(int64(g.overLimit), "unit")))
	}
	if len(d.items) > g.limits.Items {
		d.warnings = append(d.warnings, fmt.Sprintf("it knows only the %s most popular items", words.Count(int64(g.limits.Items))))
	}
	d.keepPopular(g.limits.Items)
	return &d
}

// itemsByPopularity returns all item indexes, most popular first. Each user's contribution to an item is capped at the
// highest event weight.
func (d *Data) itemsByPopularity() []int32 {
	maxVote := float32(maxEventWeight(d.settings))
	votes, order := make([]float64, len(d.items)), make([]int32, len(d.items))
	for _, c := range d.people.Cells {
		votes[c.At] += float64(min(c.Value, maxVote))
	}
	for i := range order {
		order[i] = toIndex(i)
	}
	slices.SortFunc(order, func(a, b int32) int {
		return cmp.Or(cmp.Compare(votes[b], votes[a]), cmp.Compare(d.items[a], d.items[b]))
	})
	return order
}

// keepPopular renumbers the items by popularity, and keeps only the top most items.
func (d *Data) keepPopular(most int) {
	places, items := make([]int32, len(d.items)), make([]string, 0, min(most, len(d.items)))
	for place, old := range d.itemsByPopularity() {
		if places[old] = toIndex(place); place < most {
			items = append(items, d.items[old])
		}
	}
	kept := sparse{Cells: d.people.Cells[:0]} // filters in place; writes never overtake reads
	for person := range d.people.rows() {
		before := len(kept.Cells)
		for _, c := range d.people.row(person) {
			if int(places[c.At]) < most {
				kept.Cells = append(kept.Cells, cell{places[c.At], c.Value})
			}
		}
		if len(kept.Cells) > before {
			kept.endRow()
		}
	}
	d.items, d.people = items, kept
}
