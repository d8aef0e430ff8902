package bucketing

import (
	"encoding/json"
	"os"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// drawn is what testdata/draws.py works out, apart from the code under test.
type drawn struct {
	Scheme  Scheme `json:"scheme"`
	Weights []int  `json:"weights"`
	Want    string `json:"want"` // one character a unit
}

func loadDrawn(tb testing.TB) []drawn {
	tb.Helper()
	file, err := os.ReadFile("testdata/draws.json")
	if err != nil {
		tb.Fatal(err)
	}
	var all []drawn
	if err := json.Unmarshal(file, &all); err != nil {
		tb.Fatal(err)
	}
	return all
}

// A difference here means that units of a running experiment change treatment.
func TestDraw(t *testing.T) {
	t.Parallel()
	tested := map[Method]bool{} //nolint:exhaustive // it is filled below
	for _, d := range loadDrawn(t) {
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
			t.Errorf("testdata/draws.json has nothing for %s", m)
		}
	}
}

// Units often fall on a bound of GrowthBook's: it has 1,000 or 10,000 positions.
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
		{"covered part ends", 0.25, []int{1, 1}, 0.5, -1},
		{"coverage moves no start", 0.5, []int{1, 1}, 0.5, 1},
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

// Closing a treatment must work in every system, whatever its shares follow from.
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
			t.Errorf("%s drew %v with the second of three treatments closed", s.Method, counts)
		}
		if got := s.Draw("1", []int{0, 0, 0}); got != -1 {
			t.Errorf("%s drew %d with all treatments closed", s.Method, got)
		}
	}
}

// Every new unit is drawn once, within the time of a request: it should allocate nothing.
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
