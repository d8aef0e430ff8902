package bucketing

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestScheme_Validate(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name, scheme  string
		weights       []int
		field, reason string
	}{
		{name: "minimal scheme", scheme: `{"method": "unleash", "seed": "a"}`},
		{
			name: "unknown method", scheme: `{"method": "dice", "seed": "a"}`,
			field: "method", reason: `unknown bucketing method "dice"`,
		},
		{
			name: "unequal weights with a uniform method", scheme: `{"method": "planout_uniform", "seed": "a"}`, weights: []int{10, 90},
			field: "method", reason: "gives all treatments the same share, so their weights must be equal or 0",
		},
		{
			name: "weight 0 with a uniform method", scheme: `{"method": "planout_uniform", "seed": "a"}`, weights: []int{0, 5, 0, 5},
		},
		{
			name: "no seed", scheme: `{"method": "eppo"}`,
			field: "seed", reason: "must be 1 to 256 bytes long",
		},
		{
			name: "coverage in percent", scheme: `{"method": "growthbook_v2", "seed": "a", "coverage": 40}`,
			field: "coverage", reason: "must be between 0 and 1",
		},
		{
			name: "coverage outside GrowthBook", scheme: `{"method": "eppo", "seed": "a", "coverage": 0.4}`,
			field: "coverage", reason: "applies only to GrowthBook: use traffic or ranges instead",
		},
		{
			name: "ranges of too few treatments", scheme: `{"method": "eppo", "seed": "a", "ranges": [[{"from": 0, "to": 5000}]]}`,
			field: "ranges", reason: "must have one list for each of the 2 treatments, but has 1",
		},
		{
			name: "ranges that the method does not support", scheme: `{"method": "unleash", "seed": "a", "ranges": [[], []]}`,
			field: "ranges", reason: "are not supported by the method unleash: use the treatments' weights instead",
		},
		{
			name: "ranges in fractions", scheme: `{"method": "optimizely", "seed": "a", "ranges": [[], [{"from": 0, "to": 0.5}]]}`,
			field: "ranges[1][0]", reason: "must have whole numbers as bounds, but is from 0 to 0.5",
		},
		{
			name: "ranges in percent", scheme: `{"method": "growthbook_v1", "seed": "a", "ranges": [[{"from": 0, "to": 50}], []]}`,
			field: "ranges[0][0]", reason: "must satisfy 0 <= from < to <= 1, but is from 0 to 50",
		},
		{
			name: "traffic of flagd", scheme: `{"method": "flagd_v2", "seed": "a", "traffic": {"seed": "a", "ranges": []}}`,
			field: "traffic", reason: "is not supported by flagd, which has no separate traffic hash",
		},
		{
			name: "empty traffic ranges", scheme: `{"method": "unleash", "seed": "a", "traffic": {"seed": "a", "ranges": []}}`,
			field: "traffic.ranges", reason: "must not be empty, because no unit would be enrolled",
		},
		{
			name: "no segments", scheme: `{"method": "planout_weighted", "seed": "a", "traffic": {"seed": "a", "ranges": [{"from": 0, "to": 1}]}}`,
			field: "traffic.segments", reason: "must be above 0",
		},
		{
			name: "segments outside PlanOut", scheme: `{"method": "eppo", "seed": "a", "traffic": {"seed": "a", "segments": 9, "ranges": [{"from": 0, "to": 1}]}}`,
			field: "traffic.segments", reason: "applies only to PlanOut",
		},
		{
			name: "segment out of range", scheme: `{"method": "planout_weighted", "seed": "a", "traffic": {"seed": "a", "segments": 9, "ranges": [{"from": 0, "to": 10}]}}`,
			field: "traffic.ranges[0]", reason: "must satisfy 0 <= from < to <= 9, but is from 0 to 10",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var s Scheme
			if err := json.Unmarshal([]byte(tt.scheme), &s); err != nil {
				t.Fatal(err)
			}
			if tt.weights == nil {
				tt.weights = []int{1, 1}
			}
			field, reason := s.Validate(tt.weights)
			if diff := cmp.Diff([]string{tt.field, tt.reason}, []string{field, reason}); diff != "" {
				t.Errorf("Validate() (-want +got):\n%s", diff)
			}
		})
	}
}

// A scheme survives a JSON round trip, and unset fields stay omitted.
func TestScheme_json(t *testing.T) {
	t.Parallel()
	for _, want := range []string{
		`{"method":"unleash","seed":"checkout"}`,
		`{"method":"growthbook_v2","seed":"checkout","coverage":0,"traffic":{"seed":"prices","ranges":[{"from":0.2,"to":0.7}]}}`,
		`{"method":"eppo","seed":"split-a","ranges":[[{"from":0,"to":5000}],[]],"traffic":{"seed":"traffic-a","ranges":[{"from":0,"to":6000}]}}`,
	} {
		var s Scheme
		if err := json.Unmarshal([]byte(want), &s); err != nil {
			t.Fatal(err)
		}
		got, err := json.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		if string(got) != want {
			t.Errorf("%s came back as %s", want, got)
		}
	}
}
