package recommend

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/words"
)

// Limits bound the memory of a training, whatever there is to read.
type Limits struct {
	People int
	Pairs  int // of a person and an item
	Items  int // of a model: the most popular ones
	Met    int // items among which those are chosen
	OneHas int // who has more items is taken for a bot
}

// DefaultLimits are those that docs/recommendations.md gives.
func DefaultLimits() Limits {
	return Limits{People: 500_000, Pairs: 5_000_000, Items: 50_000, Met: 250_000, OneHas: 1000}
}

// cell is an entry of a sparse row.
type cell struct {
	At    int32
	Value float32
}

// sparse is a matrix by rows. Its names are stored.
type sparse struct {
	Ends  []int32 // of each row, in Cells
	Cells []cell
}

func (m *sparse) rows() int { return len(m.Ends) }

func (m *sparse) row(i int) []cell {
	if i == 0 {
		return m.Cells[:m.Ends[0]]
	}
	return m.Cells[m.Ends[i-1]:m.Ends[i]]
}

func (m *sparse) endRow() { m.Ends = append(m.Ends, index(len(m.Cells))) }

func index(i int) int32 { return int32(i) } //nolint:gosec // Limits are far below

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
			t.Cells[t.Ends[c.At]] = cell{index(i), c.Value}
			t.Ends[c.At]++
		}
	}
	return t
}

// Data is how much each person likes which items.
type Data struct {
	settings client.ModelSettings
	items    []string // the most popular first
	people   sparse   // a cell of 0 is one that is hidden for a check
	remarks  []string
}

// Gatherer makes Data of deeds. It takes people until it is full, so they must come in an order
// that says nothing about them.
type Gatherer struct {
	data    Data
	limits  Limits
	weights map[string]float64
	places  map[string]int32

	person       []Deed
	bots, beyond int
}

// NewGatherer expects settings that are Complete.
func NewGatherer(s client.ModelSettings, l Limits) *Gatherer {
	g := &Gatherer{data: Data{settings: s}, limits: l, weights: map[string]float64{}, places: map[string]int32{}}
	for _, eventType := range s.From {
		g.weights[eventType] = s.Weights[eventType]
	}
	return g
}

// maxDeeds is more than anybody has who is no bot: each type, signed and unsigned, for each item.
func (g *Gatherer) maxDeeds() int { return 2 * (len(g.weights) + 2) * g.limits.OneHas }

// Add takes a deed of the person whose turn it is.
func (g *Gatherer) Add(d Deed) {
	if len(g.person) <= g.maxDeeds() {
		g.person = append(g.person, d)
	}
}

// EndPerson says that the next deed is somebody else's.
func (g *Gatherer) EndPerson() {
	deeds, people := g.person, &g.data.people
	g.person = g.person[:0]
	all := interests(deeds, g.weights, g.data.settings.SkipUnsigned)
	switch {
	case len(all) == 0:
		return
	case len(all) > g.limits.OneHas:
		g.bots++
		return
	case g.beyond > 0 || people.rows() == g.limits.People || len(people.Cells)+len(all) > g.limits.Pairs:
		g.beyond++
		return
	}
	before := len(people.Cells)
	for _, i := range all {
		if i.strength == 0 {
			continue
		}
		if place, ok := g.place(i.item); ok {
			people.Cells = append(people.Cells, cell{place, float32(i.strength)})
		}
	}
	if len(people.Cells) > before {
		people.endRow()
	}
}

// place gives none to an item that is first met after so many others: it is a rare one.
func (g *Gatherer) place(item string) (int32, bool) {
	place, ok := g.places[item]
	if ok || len(g.places) == g.limits.Met || !isItem(item) {
		return place, ok
	}
	place = index(len(g.places))
	g.places[item], g.data.items = place, append(g.data.items, item)
	return place, true
}

// Data ends the gathering.
func (g *Gatherer) Data() *Data {
	g.EndPerson()
	d := g.data
	if g.bots > 0 {
		d.remarks = append(d.remarks, fmt.Sprintf("left out as bots: %s with more than %s", words.Counted(int64(g.bots), "unit"), words.Counted(int64(g.limits.OneHas), "item")))
	}
	if g.beyond > 0 {
		d.remarks = append(d.remarks, fmt.Sprintf("it has learnt from a random sample, and left out %s", words.Counted(int64(g.beyond), "unit")))
	}
	if len(d.items) > g.limits.Items {
		d.remarks = append(d.remarks, fmt.Sprintf("it knows only the %s most popular items", words.Count(int64(g.limits.Items))))
	}
	d.keepPopular(g.limits.Items)
	return &d
}

// popular returns all items, the most popular first. Each person has one voice for an item, at
// most as loud as the weightiest event.
func (d *Data) popular() []int32 {
	loudest := float32(heaviest(d.settings))
	voices, order := make([]float64, len(d.items)), make([]int32, len(d.items))
	for _, c := range d.people.Cells {
		voices[c.At] += float64(min(c.Value, loudest))
	}
	for i := range order {
		order[i] = index(i)
	}
	slices.SortFunc(order, func(a, b int32) int {
		return cmp.Or(cmp.Compare(voices[b], voices[a]), cmp.Compare(d.items[a], d.items[b]))
	})
	return order
}

// keepPopular numbers the items anew, by their popularity, and drops all but the first.
func (d *Data) keepPopular(most int) {
	places, items := make([]int32, len(d.items)), make([]string, 0, min(most, len(d.items)))
	for place, old := range d.popular() {
		if places[old] = index(place); place < most {
			items = append(items, d.items[old])
		}
	}
	kept := sparse{Cells: d.people.Cells[:0]} // never ahead of what is read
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
