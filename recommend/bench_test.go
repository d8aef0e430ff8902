package recommend

import (
	"strconv"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// BenchmarkRecommend queries a model with the maximum number of items, for a unit with the maximum history (MaxBasis items).
func BenchmarkRecommend(b *testing.B) {
	for _, factors := range []int{32, maxFactors} {
		b.Run(strconv.Itoa(factors)+" factors", func(b *testing.B) {
			s, err := Complete(client.ModelALS, client.ModelSettings{Factors: factors})
			if err != nil {
				b.Fatal(err)
			}
			m, q := &Model{Settings: s, Points: randomPoints(DefaultLimits().Items, factors)}, Question{Limit: 10, Why: true, Scratch: new([]float32)}
			for i := range m.Points.count() {
				m.Items = append(m.Items, strconv.Itoa(i))
			}
			for _, item := range m.Items[:MaxBasis] {
				q.Deeds = append(q.Deeds, Deed{Item: item, Type: client.EventViewed, Count: 1, Last: time.Unix(1, 0)})
			}
			m.Gram = m.Points.gram(1)
			m.buildIndex()
			for b.Loop() {
				m.Recommend(q)
			}
		})
	}
}
