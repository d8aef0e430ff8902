package recommend

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/xpd-platform/xpd/recommend/wire"
)

// The limits on the number of users in a validation set. Within them, a set has a tenth of the users with two or more
// items.
const (
	minHeldOut = 30
	maxHeldOut = 2000
)

// heldOutSet is a set of interactions that are hidden from training, each from a different user.
type heldOutSet struct {
	data  *Data
	cells []heldOutCell
}

type heldOutCell struct {
	user, index int // the user's row, and the index in that row
	original    cell
}

// holdOut hides interactions in d, and returns a test set and a tuning set. The sets have different users, so that
// tuning does not bias the test result. Both sets are empty if d has too few users.
func holdOut(d *Data) (test, tuning heldOutSet) {
	var eligible []int
	for user := range d.byUser.rows() {
		if len(d.byUser.row(user)) > 1 {
			eligible = append(eligible, user)
		}
	}
	n := min(len(eligible)/10, maxHeldOut)
	if n < minHeldOut {
		return heldOutSet{}, heldOutSet{}
	}
	random := rand.New(rand.NewPCG(3, 4)) //nolint:gosec // not used for security
	random.Shuffle(len(eligible), func(i, j int) { eligible[i], eligible[j] = eligible[j], eligible[i] })
	var hidden []heldOutCell
	for _, user := range eligible[:2*n] {
		row := d.byUser.row(user)
		index := random.IntN(len(row))
		hidden = append(hidden, heldOutCell{user, index, row[index]})
		row[index].Value = 0
	}
	return heldOutSet{d, hidden[:n]}, heldOutSet{d, hidden[n:]}
}

// restore puts the hidden interactions back into the training data.
func (h heldOutSet) restore() {
	for _, c := range h.cells {
		h.data.byUser.row(c.user)[c.index] = c.original
	}
}

// ranks returns the zero-based rank of each held-out item among the top limit recommendations of m, or -1 if the item is
// not among them. As in Model.Recommend, popular items fill the list up to limit.
func (h heldOutSet) ranks(m *Model, limit int) []int {
	if len(h.cells) == 0 {
		return nil
	}
	popular := h.data.itemsByPopularity() // recomputed, because the model's item order includes the held-out interactions
	var scratch []float32
	out := make([]int, len(h.cells))
	for i, c := range h.cells {
		history := slices.Delete(slices.Clone(h.data.byUser.row(c.user)), c.index, c.index+1)
		taken := map[int32]bool{}
		for _, other := range history {
			taken[other.At] = true
		}
		top, _ := m.topItems(history[:min(len(history), MaxBasis)], func(item int32) bool { return !taken[item] }, limit, &scratch)
		for _, t := range top {
			taken[t.At] = true
		}
		for next := 0; next < len(popular) && len(top) < limit; next++ {
			if !taken[popular[next]] {
				top = append(top, cell{At: popular[next]})
			}
		}
		out[i] = slices.IndexFunc(top, func(t cell) bool { return t.At == c.original.At })
	}
	return out
}

// dcg returns the discounted cumulative gain of the held-out items. It is less noisy than the hit rate in the top ten.
func (h heldOutSet) dcg(m *Model) (sum float64) {
	for _, rank := range h.ranks(m, 3*DefaultLimit) {
		if rank >= 0 {
			sum += 1 / math.Log2(float64(rank+2))
		}
	}
	return sum
}

// evaluate compares the hit rate of m with that of the most popular items. It returns nil for an empty set.
func (h heldOutSet) evaluate(m *Model) *wire.ModelCheck {
	if len(h.cells) == 0 {
		return nil
	}
	hits := func(m *Model) (found []bool) {
		for _, rank := range h.ranks(m, DefaultLimit) {
			found = append(found, rank >= 0)
		}
		return found
	}
	return new(Compare(hits(m), hits(&Model{})))
}

// z95 is the standard normal quantile for a two-sided 95 % confidence interval.
const z95 = 1.959964

// Compare computes the hit rates of a model and of the most-popular baseline. For each user, found and popular say
// whether the model and the baseline recommended the held-out item. The confidence interval of the difference is that
// of Agresti and Min (2005) for paired proportions.
func Compare(found, popular []bool) wire.ModelCheck {
	var both, won, lost float64 // the numbers of users with a hit by both, only by the model, and only by the baseline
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
	halfWidth := z95 * math.Sqrt(won+lost+1-(won-lost)*middle) / (n + 2)
	return wire.ModelCheck{
		People: len(found), Found: wilsonInterval(both+won, n), Popular: wilsonInterval(both+lost, n),
		Lead: wire.HitShare{Share: (won - lost) / n, Low: middle - halfWidth, High: middle + halfWidth},
	}
}

func wilsonInterval(hits, n float64) wire.HitShare {
	middle := (hits + z95*z95/2) / (n + z95*z95)
	halfWidth := z95 * math.Sqrt(hits*(n-hits)/n+z95*z95/4) / (n + z95*z95)
	return wire.HitShare{Share: hits / n, Low: max(0, middle-halfWidth), High: min(1, middle+halfWidth)}
}
