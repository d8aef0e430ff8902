package manifest_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
)

// In each file, the object a can be applied only after the object b.
func TestPlan_ordersDependentSteps(t *testing.T) {
	t.Parallel()
	const two = "{key: x, control: true, weight: 1}, {key: y, weight: 1}"
	for name, files := range map[string][]string{
		"prerequisite": {
			"experiments: [{key: a, layer: p, requires: [{experiment: b}], treatments: [TWO]}, {key: b, layer: q, treatments: [TWO]}]",
			"experiments: [{key: a, layer: p, requires: [{experiment: b, treatments: [z]}], treatments: [TWO]}, {key: b, layer: q, treatments: [TWO, {key: z, weight: 1}]}]",
		},
		"slots of an experiment": {
			"experiments: [{key: b, layer: p, slots: [{from: 0, to: 20}], treatments: [TWO]}]",
			"experiments: [{key: a, layer: p, slots: [{from: 10, to: 20}], treatments: [TWO]}, {key: b, layer: p, slots: [{from: 0, to: 10}], treatments: [TWO]}]",
		},
		"slots of a domain": {
			"domains: [{key: b, slots: [{from: 0, to: 20}]}]",
			"domains: [{key: a, slots: [{from: 10, to: 20}]}, {key: b, slots: [{from: 0, to: 10}]}]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, err := client.New([]string{apitest.Serve(t, apitest.NewDB(t)).URL}, nil)
			if err != nil {
				t.Fatal(err)
			}
			for _, text := range files {
				text = "layers: [{key: p, unit_type: user}, {key: q, unit_type: user}]\n" + strings.ReplaceAll(text, "TWO", two)
				set, problems := manifest.Parse("file.yaml", []byte(text), nil)
				steps, err := manifest.Plan(t.Context(), c, set)
				if err != nil || len(problems) > 0 {
					t.Fatal(err, problems)
				}
				for _, step := range steps {
					if _, err := step.Take(t.Context()); err != nil {
						t.Fatal(step.What, err)
					}
				}
			}
		})
	}
}
