package recommend

const (
	maxNeighbours = 50
	shrinkage     = 5 // added to an item's user count, so that a single user's pair does not get a high score
)

// findNeighbours returns, for each item, the other items that its users most often have, with the share of its users
// who have them. A user has an item after interacting with it. byUser is the user-item matrix, and items is its column count.
func findNeighbours(byUser *sparse, items int, checkCancel func() error) (sparse, error) {
	var out sparse
	byItem, shares := byUser.transposed(items), make([]float32, items)
	var counted []int32
	for item := range items {
		if err := checkCancel(); err != nil {
			return sparse{}, err
		}
		var userCount float32
		counted, userCount = countCoOccurrences(byUser, byItem.row(item), shares, counted[:0])
		top := topK{k: maxNeighbours}
		for _, other := range counted {
			if int(other) != item {
				top.offer(cell{other, shares[other] / (userCount + shrinkage)})
			}
			shares[other] = 0
		}
		out.Cells = append(out.Cells, top.cells...)
		out.endRow()
	}
	return out, nil
}

// countCoOccurrences adds to counts how many of the given users have each item, and appends newly counted items to
// counted. It also returns the number of those users. A cell with the value 0 is held out and is skipped.
func countCoOccurrences(byUser *sparse, users []cell, counts []float32, counted []int32) (_ []int32, userCount float32) {
	for _, user := range users {
		if user.Value == 0 {
			continue
		}
		userCount++
		for _, c := range byUser.row(int(user.At)) {
			if c.Value == 0 {
				continue
			}
			if counts[c.At]++; counts[c.At] == 1 {
				counted = append(counted, c.At)
			}
		}
	}
	return counted, userCount
}

// scoreByNeighbours scores all items for ModelBoughtTogether. It returns a function that computes, for each item in basis
// (the user's recent items), its contribution to an item's score.
func (m *Model) scoreByNeighbours(basis []cell, scores []float32) (shares func(item int32) []float64) {
	for _, c := range basis {
		for _, n := range m.Neighbours.row(int(c.At)) {
			scores[n.At] += c.Value * n.Value
		}
	}
	return func(item int32) []float64 {
		contributions := make([]float64, len(basis))
		for i, c := range basis {
			for _, n := range m.Neighbours.row(int(c.At)) {
				if n.At == item {
					contributions[i] = float64(c.Value * n.Value)
				}
			}
		}
		return contributions
	}
}
