package recommend

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/xpd-platform/xpd/client"
)

// Of how many people an item is hidden: a tenth of those who have two or more.
const (
	minHidden = 30
	maxHidden = 2000
)

// hiding is items that a training does not see, each of another person.
type hiding struct {
	data  *Data
	cells []hidden
}

type hidden struct {
	person, place int // in the person's row
	was           cell
}

// hide returns two hidings of different people, so that what is chosen by one is not flattered by the other.
func hide(d *Data) (checked, tried hiding) {
	var some []int
	for person := range d.people.rows() {
		if len(d.people.row(person)) > 1 {
			some = append(some, person)
		}
	}
	n := min(len(some)/10, maxHidden)
	if n < minHidden {
		return hiding{}, hiding{}
	}
	random := rand.New(rand.NewPCG(3, 4)) //nolint:gosec // no secret
	random.Shuffle(len(some), func(i, j int) { some[i], some[j] = some[j], some[i] })
	var all []hidden
	for _, person := range some[:2*n] {
		row := d.people.row(person)
		place := random.IntN(len(row))
		all = append(all, hidden{person, place, row[place]})
		row[place].Value = 0
	}
	return hiding{d, all[:n]}, hiding{d, all[n:]}
}

func (h hiding) putBack() {
	for _, c := range h.cells {
		h.data.people.row(c.person)[c.place] = c.was
	}
}

// ranks returns where each hidden item comes among the first so many that m recommends, -1 if it does not.
func (h hiding) ranks(m *Model, first int) []int {
	if len(h.cells) == 0 {
		return nil
	}
	popular := h.data.popular() // the model's own order has seen what is hidden
	var scratch []float32
	out := make([]int, len(h.cells))
	for i, c := range h.cells {
		has := slices.Delete(slices.Clone(h.data.people.row(c.person)), c.place, c.place+1)
		taken := map[int32]bool{}
		for _, other := range has {
			taken[other.At] = true
		}
		top, _ := m.best(has[:min(len(has), MaxBasis)], func(item int32) bool { return !taken[item] }, first, &scratch)
		for _, t := range top {
			taken[t.At] = true
		}
		for next := 0; next < len(popular) && len(top) < first; next++ {
			if !taken[popular[next]] {
				top = append(top, cell{At: popular[next]})
			}
		}
		out[i] = slices.IndexFunc(top, func(t cell) bool { return t.At == c.was.At })
	}
	return out
}

// gain is the higher the earlier hidden items come. It has less noise than their number among ten.
func (h hiding) gain(m *Model) (sum float64) {
	for _, rank := range h.ranks(m, 3*DefaultLimit) {
		if rank >= 0 {
			sum += 1 / math.Log2(float64(rank+2))
		}
	}
	return sum
}

func (h hiding) check(m *Model) *client.ModelCheck {
	if len(h.cells) == 0 {
		return nil
	}
	hits := func(m *Model) (all []bool) {
		for _, rank := range h.ranks(m, DefaultLimit) {
			all = append(all, rank >= 0)
		}
		return all
	}
	return new(Compare(hits(m), hits(&Model{})))
}

const z95 = 1.959964

// Compare takes for the same people whether a model has found their item, and whether most popular has.
// The interval of the lead is that of Agresti and Min (2005) for paired shares.
func Compare(found, popular []bool) client.ModelCheck {
	var both, won, lost float64
	for i := range found {
		switch {
		case found[i] && popular[i]:
			both++
		case found[i]:
			won++
		case popular[i]:
			lost++
		}
	}
	n := float64(len(found))
	middle := (won - lost) / (n + 2)
	half := z95 * math.Sqrt(won+lost+1-(won-lost)*middle) / (n + 2)
	return client.ModelCheck{
		People: len(found), Found: wilson(both+won, n), Popular: wilson(both+lost, n),
		Lead: client.HitShare{Share: (won - lost) / n, Low: middle - half, High: middle + half},
	}
}

func wilson(hits, n float64) client.HitShare {
	middle := (hits + z95*z95/2) / (n + z95*z95)
	half := z95 * math.Sqrt(hits*(n-hits)/n+z95*z95/4) / (n + z95*z95)
	return client.HitShare{Share: hits / n, Low: max(0, middle-half), High: min(1, middle+half)}
}
