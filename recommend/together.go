package recommend

const (
	maxNeighbours = 50
	doubters      = 5 // are added to those who have an item, so that one person's pair is no certainty
)

// neighbours returns for each item those that its people have most often, with the share who do.
func neighbours(people *sparse, items int, goOn func() error) (sparse, error) {
	var out sparse
	byItem, shares := people.transposed(items), make([]float32, items)
	var met []int32
	for item := range items {
		if err := goOn(); err != nil {
			return sparse{}, err
		}
		var have float32
		met, have = countBeside(people, byItem.row(item), shares, met[:0])
		top := best{most: maxNeighbours}
		for _, other := range met {
			if int(other) != item {
				top.offer(cell{other, shares[other] / (have + doubters)})
			}
			shares[other] = 0
		}
		out.Cells = append(out.Cells, top.cells...)
		out.endRow()
	}
	return out, nil
}

// countBeside counts for each item how many of some people have it, and appends those items to met.
func countBeside(people *sparse, some []cell, counts []float32, met []int32) (_ []int32, have float32) {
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

// scoreByNeighbours is the score of ModelBoughtTogether.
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
