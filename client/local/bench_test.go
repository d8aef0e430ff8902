package local_test

import (
	"fmt"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// BenchmarkTwenty evaluates 20 experiments in one request. Each experiment has its own layer, targeting rule and
// values.
func BenchmarkTwenty(b *testing.B) {
	env := newTestEnv(b)
	for i := range 20 {
		key := fmt.Sprint("e", i)
		testkit.Must(env.c.CreateLayer(b.Context(), key, "user"))(b)
		env.startExperiment(key, func(d *client.Definition) { d.Layer, d.Eligible = key, `country in ["DE", "AT"] && age >= 18` })
	}
	s := env.openProcess(local.Options{})
	const units = 2000
	next := units
	for _, c := range []struct {
		name, country string
		fresh         bool
	}{{"returning", "DE", false}, {"new", "DE", true}, {"not eligible", "FR", true}} {
		b.Run(c.name, func(b *testing.B) {
			q := client.Question{Attributes: map[string]any{"country": c.country, "age": int64(34)}}
			ids := make([]client.Unit, units)
			for i := range ids {
				ids[i] = user(i)
				testkit.Must(s.Ask(b.Context(), client.Question{Unit: ids[i], Attributes: germany}))(b)
			}
			asked := s.Status().Asked
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if i%units == 0 && c.fresh { // Exclude the slower database writes from the measurement.
					b.StopTimer()
					testkit.NoError(env, s.Flush(b.Context()))
					for j := range ids {
						ids[j], next = user(next), next+1
					}
					b.StartTimer()
				}
				q.Unit = ids[i%units]
				if a, err := s.Ask(b.Context(), q); err != nil || len(a.Treatments) != 20 {
					b.Fatalf("Ask() = %+v, %v", a, err)
				}
			}
			b.ReportMetric(float64(s.Status().Asked-asked)/float64(b.N), "requests/op")
		})
	}
}
