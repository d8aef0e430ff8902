package bucketing

import (
	"encoding/json"
	"os"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// referenceCase holds the treatments that testdata/draws.py computes independently of the code under test.
type referenceCase struct {
	Scheme  Scheme `json:"scheme"`
	Weights []int  `json:"weights"`
	Want    string `json:"want"` // One character per unit: the treatment's index, or "-" for none.
}

func loadReferenceCases(tb testing.TB) []referenceCase {
	tb.Helper()
	file, err := os.ReadFile("testdata/draws.json")
	if err != nil {
		tb.Fatal(err)
	}
	var all []referenceCase
	if err := json.Unmarshal(file, &all); err != nil {
		tb.Fatal(err)
	}
	return all
}

// A failure of this test means that units of running experiments would change treatment.
func TestDraw(t *testing.T) {
	t.Parallel()
	tested := map[Method]bool{} //nolint:exhaustive // it is filled below
	for _, d := range loadReferenceCases(t) {
		if field, reason := d.Scheme.Validate(d.Weights); reason != "" {
			t.Errorf("%+v: %s %s", d.Scheme, field, reason)
			continue
		}
		got := make([]byte, len(d.Want))
		for i := range got {
			got[i] = '-'
			if n := d.Scheme.Draw("user-"+strconv.Itoa(i), d.Weights); n >= 0 {
				got[i] = '0' + byte(n)
			}
		}
		if diff := cmp.Diff(d.Want, string(got)); diff != "" {
			t.Errorf("%+v with weights %v (-want +got):\n%s", d.Scheme, d.Weights, diff)
		}
		tested[d.Scheme.Method] = true
	}
	for _, m := range Methods() {
		if !tested[m] {
			t.Errorf("testdata/draws.json has no case for %s", m)
		}
	}
}

// GrowthBook's hash has only 1,000 or 10,000 values, so units often fall exactly on a range boundary.
func TestDraw_matchesGrowthBookRounding(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name     string
		position float64
		weights  []int
		coverage float64
		want     int
	}{
		{"0.1 + 0.2 is above 0.3", 0.3, []int{10, 20, 70}, 1, 1},
		{"0.5 is a bound", 0.5, []int{1, 1}, 1, 1},
		{"four decimals", 0.3333, []int{3333, 3333, 3334}, 1, 1},
		{"equal thirds", 0.3333, []int{1, 1, 1}, 1, 0},
		{"the end of the covered range", 0.25, []int{1, 1}, 0.5, -1},
		{"coverage does not move the start of a range", 0.5, []int{1, 1}, 0.5, 1},
	}
	for _, tt := range tests {
		total := int64(0)
		for _, w := range tt.weights {
			total += int64(w)
		}
		if got := (Scheme{Coverage: &tt.coverage}).pickByFraction(tt.position, tt.weights, total); got != tt.want {
			t.Errorf("%s: treatment %d, want %d", tt.name, got, tt.want)
		}
	}
}

// Every bucketing method must skip a treatment with weight 0, even if explicit ranges define the shares.
func TestDraw_skipsClosedTreatments(t *testing.T) {
	t.Parallel()
	schemes := []Scheme{{Method: Optimizely, Seed: "1", Ranges: [][]Range{{{0, 3000}}, {{3000, 6000}}, {{6000, 10_000}}}}}
	for _, m := range Methods() {
		schemes = append(schemes, Scheme{Method: m, Seed: "1"})
	}
	for _, s := range schemes {
		counts := map[int]int{}
		for i := range 1000 {
			counts[s.Draw(strconv.Itoa(i), []int{1, 0, 1})]++
		}
		if counts[1] != 0 || counts[0] == 0 || counts[2] == 0 {
			t.Errorf("%s assigned %v, although the second of three treatments has weight 0", s.Method, counts)
		}
		if got := s.Draw("1", []int{0, 0, 0}); got != -1 {
			t.Errorf("%s assigned %d, although all weights are 0", s.Method, got)
		}
	}
}

// Draw runs in the request path for every new unit, so it should not allocate.
func BenchmarkDraw(b *testing.B) {
	weights := []int{3333, 3333, 3334}
	for _, m := range Methods() {
		s := Scheme{Method: m, Seed: "split-new-user-onboarding-experiment"}
		if m != FlagdV2 {
			s.Traffic = &Traffic{Seed: "traffic-new-user-onboarding-experiment", Segments: 1, Ranges: []Range{{0, 10_000}}}
		}
		b.Run(string(m), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				s.Draw("2f1c7c3e-0d3b-4a55-9b7e-0a8f0a4f6d11", weights)
			}
		})
	}
}
