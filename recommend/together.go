package recommend

const (
	maxNeighbours = 50
	shrinkage     = 5 // added to an item's user count, so that a single user's pair does not get a high score
)

// findNeighbours returns, for each item, the other items that its users most often have, with the share of its users
// who have them.
func findNeighbours(people *sparse, items int, checkCancel func() error) (sparse, error) {
	var out sparse
	byItem, shares := people.transposed(items), make([]float32, items)
	var met []int32
	for item := range items {
		if err := checkCancel(); err != nil {
			return sparse{}, err
		}
		var have float32
		met, have = countCoOccurrences(people, byItem.row(item), shares, met[:0])
		top := topK{k: maxNeighbours}
		for _, other := range met {
			if int(other) != item {
				top.offer(cell{other, shares[other] / (have + shrinkage)})
			}
			shares[other] = 0
		}
		out.Cells = append(out.Cells, top.cells...)
		out.endRow()
	}
	return out, nil
}

// countCoOccurrences adds to counts how many of the users in some have each item, and appends newly counted items to
// met. It also returns the number of those users.
func countCoOccurrences(people *sparse, some []cell, counts []float32, met []int32) (_ []int32, have float32) {
	for _, person := range some {
		if person.Value == 0 {
			continue
		}
		have++
		for _, c := range people.row(int(person.At)) {
			if c.Value == 0 {
				continue
			}
			if counts[c.At]++; counts[c.At] == 1 {
				met = append(met, c.At)
			}
		}
	}
	return met, have
}

// scoreByNeighbours scores all items for ModelBoughtTogether. It returns a function that computes each basis item's
// contribution to an item's score.
func (m *Model) scoreByNeighbours(basis []cell, scores []float32) (shares func(item int32) []float64) {
	for _, c := range basis {
		for _, n := range m.Neighbours.row(int(c.At)) {
			scores[n.At] += c.Value * n.Value
		}
	}
	return func(item int32) []float64 {
		all := make([]float64, len(basis))
		for i, c := range basis {
			for _, n := range m.Neighbours.row(int(c.At)) {
				if n.At == item {
					all[i] = float64(c.Value * n.Value)
				}
			}
		}
		return all
	}
}
