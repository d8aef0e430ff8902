package api_test

import (
	"fmt"
	"testing"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// BenchmarkApply previews and applies a change of each of 1,000 flags, as one set and with one request for each step.
func BenchmarkApply(b *testing.B) {
	c := testkit.Must(client.New([]string{apitest.Serve(b, apitest.NewDB(b)).URL}, nil))(b)
	round := 0
	nextSet := func() manifest.Set {
		round++
		text := "flags:\n"
		for i := range 1000 {
			text += fmt.Sprintf("- {key: f%d, default: false, rules: [{when: age < 18, value: false}, {value: true, percent: %d}]}\n", i, round%100)
		}
		set, _ := manifest.Parse("flags.yaml", []byte(text), nil)
		return set
	}
	applySet := func(b *testing.B) {
		b.Helper()
		testkit.Must(testkit.Must(manifest.Preview(b.Context(), c, nextSet(), manifest.Options{}))(b).Apply(b.Context()))(b)
	}
	applySet(b)
	b.Run("set", func(b *testing.B) {
		for b.Loop() {
			applySet(b)
		}
	})
	b.Run("steps", func(b *testing.B) {
		for b.Loop() {
			manifest.Apply(b.Context(), testkit.Must(manifest.Plan(b.Context(), c, nextSet()))(b), func(_ manifest.Step, r manifest.Result) { testkit.NoError(b, r.Err) })
		}
	})
}
