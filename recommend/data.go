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
	People int // users
	Pairs  int // user-item pairs
	Items  int // items in a model; the most popular are kept
	Met    int // distinct items that are tracked while reading, as candidates for the model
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
	byUser   sparse   // one row per user; a value of 0 marks a held-out interaction
	warnings []string
}

// Gatherer builds Data from interactions. It accepts users until it reaches its limits, so users must arrive in random
// order for the sample to be unbiased.
type Gatherer struct {
	data        Data
	limits      Limits
	weights     map[string]float64
	indexByItem map[string]int32

	current         []Deed // the interactions of the current user
	bots, overLimit int    // the numbers of users who were excluded as bots, and because a limit was reached
}

// NewGatherer returns an empty Gatherer. The settings must have their defaults filled in by Complete.
func NewGatherer(s wire.ModelSettings, l Limits) *Gatherer {
	g := &Gatherer{data: Data{settings: s}, limits: l, weights: map[string]float64{}, indexByItem: map[string]int32{}}
	for _, eventType := range s.From {
		g.weights[eventType] = s.Weights[eventType]
	}
	return g
}

// maxInteractions returns an upper bound on the interactions of a user who is not a bot: one for each event type and
// item, both with and without a signed user token. Purchases and returns are read in addition to the weighted event types.
func (g *Gatherer) maxInteractions() int { return 2 * (len(g.weights) + 2) * g.limits.OneHas }

// Add adds an interaction of the current user. A Deed aggregates the user's events of one type for one item. Once the user
// has more than maxInteractions, which only a bot can have, Add drops further interactions to limit memory.
func (g *Gatherer) Add(d Deed) {
	if len(g.current) <= g.maxInteractions() {
		g.current = append(g.current, d)
	}
}

// EndPerson adds the current user's interactions to the training data, unless the user is a bot or the data has reached
// Limits.People or Limits.Pairs. The next interaction belongs to a new user.
func (g *Gatherer) EndPerson() {
	interactions, byUser := g.current, &g.data.byUser
	g.current = g.current[:0]
	interests := summarizeInterests(interactions, g.weights, g.data.settings.SkipUnsigned)
	switch {
	case len(interests) == 0:
		return
	case len(interests) > g.limits.OneHas:
		g.bots++
		return
	case g.overLimit > 0 || byUser.rows() == g.limits.People || len(byUser.Cells)+len(interests) > g.limits.Pairs:
		g.overLimit++
		return
	}
	before := len(byUser.Cells)
	for _, i := range interests {
		if i.strength == 0 {
			continue
		}
		if index, ok := g.itemIndex(i.item); ok {
			byUser.Cells = append(byUser.Cells, cell{index, float32(i.strength)})
		}
	}
	if len(byUser.Cells) > before {
		byUser.endRow()
	}
}

// itemIndex returns the index of an item, and assigns one to a new item. It returns false for an invalid ID, and for a
// new item once Limits.Met is reached, because an item that first appears so late is rare.
func (g *Gatherer) itemIndex(item string) (int32, bool) {
	index, ok := g.indexByItem[item]
	if ok || len(g.indexByItem) == g.limits.Met || !isValidItem(item) {
		return index, ok
	}
	index = toIndex(len(g.indexByItem))
	g.indexByItem[item], g.data.items = index, append(g.data.items, item)
	return index, true
}

// Data finishes the last user and returns the training data.
func (g *Gatherer) Data() *Data {
	g.EndPerson()
	d := g.data
	if g.bots > 0 {
		d.warnings = append(d.warnings, fmt.Sprintf("excluded as bots: %s with more than %s",
			words.CountNoun(int64(g.bots), "unit"), words.CountNoun(int64(g.limits.OneHas), "item")))
	}
	if g.overLimit > 0 {
		d.warnings = append(d.warnings, fmt.Sprintf("the model was trained on a random sample, which excludes %s", words.CountNoun(int64(g.overLimit), "unit")))
	}
	if len(d.items) > g.limits.Items {
		d.warnings = append(d.warnings, fmt.Sprintf("the model covers only the %s most popular items", words.Count(int64(g.limits.Items))))
	}
	d.keepPopular(g.limits.Items)
	return &d
}

// itemsByPopularity returns all item indexes, most popular first. Each user's contribution to an item is capped at the
// highest event weight.
func (d *Data) itemsByPopularity() []int32 {
	maxVote := float32(maxEventWeight(d.settings))
	votes, order := make([]float64, len(d.items)), make([]int32, len(d.items))
	for _, c := range d.byUser.Cells {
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

// keepPopular renumbers the items by popularity, and keeps only the maxItems most popular items.
func (d *Data) keepPopular(maxItems int) {
	newIndexes, items := make([]int32, len(d.items)), make([]string, 0, min(maxItems, len(d.items)))
	for index, old := range d.itemsByPopularity() {
		if newIndexes[old] = toIndex(index); index < maxItems {
			items = append(items, d.items[old])
		}
	}
	filtered := sparse{Cells: d.byUser.Cells[:0]} // filters in place; writes never overtake reads
	for user := range d.byUser.rows() {
		before := len(filtered.Cells)
		for _, c := range d.byUser.row(user) {
			if int(newIndexes[c.At]) < maxItems {
				filtered.Cells = append(filtered.Cells, cell{newIndexes[c.At], c.Value})
			}
		}
		if len(filtered.Cells) > before {
			filtered.endRow()
		}
	}
	d.items, d.byUser = items, filtered
}
