package targeting_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

// BenchmarkDecide50 evaluates 50 experiments, each in its own layer, with and without targeting rules. The difference
// is the cost of targeting for a new unit.
func BenchmarkDecide50(b *testing.B) {
	for _, rule := range []string{"", `country == "DE" && age >= 18`} {
		d := experiment.Definitions{Compile: targeting.Rules()}
		for i := range 50 {
			key := fmt.Sprint("e", i)
			d.Layers = append(d.Layers, experiment.Layer{Key: key, UnitType: "user", Salt: []byte(key)})
			d.Experiments = append(d.Experiments, experiment.Experiment{
				ID: int32(i), State: experiment.StateRunning, Run: &experiment.Run{ID: int32(i), No: 1, Salt: []byte(key)},
				Definition: experiment.Definition{
					Key: key, Layer: key, Eligible: rule, Slots: []experiment.SlotRange{{From: 0, To: experiment.SlotCount}},
					Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}, {No: 1, Key: "b", Weight: 1}},
				},
			})
		}
		s, err := d.Snapshot()
		if err != nil {
			b.Fatal(err)
		}
		q := experiment.Question{
			Unit: experiment.Unit{Type: "user", ID: "u1"}, Attributes: map[string]any{"country": "DE", "age": int64(34)},
		}
		name := "without rules"
		if rule != "" {
			name = "with rules"
		}
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, fresh := s.Decide(q, experiment.Known{}, time.Time{}); len(fresh) != 50 {
					b.Fatalf("%d of 50 experiments enrol the unit", len(fresh))
				}
			}
		})
	}
}
