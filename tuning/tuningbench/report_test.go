package tuningbench

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func ms(n float64) Millis { return Millis(n * float64(time.Millisecond)) }

// sampleReport has one experiment that helps and one that does not.
func sampleReport() Report {
	helps := Result{
		Name: "index", Asks: "Does it", A: "none", B: "one", Judged: p50,
		Effects: []Effect{{p50, ms(0.1), ms(20), ms(0.25), 0.0125, 0.01, 0.02}, {p95, ms(0.2), ms(25), ms(0.5), 0.02, 0.015, 0.03}},
		UsedA:   Usage{WALBytes: 8192}, UsedB: Usage{WALBytes: 2048},
	}
	helps.setVerdict(minRounds)
	none := Result{
		Name: "setting", Asks: "Or this", A: "off", B: "on", Judged: p50,
		Effects: []Effect{{p50, ms(0.1), ms(2), ms(2.02), 1.01, 0.9, 1.1}},
		UsedB:   Usage{Behind: true},
	}
	none.setVerdict(minRounds)
	return Report{Machine: Machine{2, 24 << 30, "15.18", "ext4"}, Seed: 7, Rounds: minRounds, Results: []Result{helps, none}}
}

func TestReport_text(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	if err := sampleReport().WriteText(&b); err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(b.String(), "away from 1.\n")
	want := `
                floor  A      B     B/A    95 % interval  verdict
index      p50  0.10   20.00  0.25  0.013  0.01 to 0.02   B helps
  A: none  p95  0.20   25.00  0.50  0.02   0.015 to 0.03
  B: one
setting    p50  0.10   2.00   2.02  1.01   0.90 to 1.10   no measurable effect
  A: off
  B: on

index: Does it?
  p50 80 times shorter; 8.0 → 2.0 kB of WAL per request
setting: Or this?
  no measurable effect (p50 0.90 to 1.10 times as long); B could not sustain the request rate, so its latencies grow with the duration of the run
`
	if diff := cmp.Diff(want, table); diff != "" {
		t.Errorf("%s\n%s", diff, table)
	}
	if !strings.Contains(b.String(), "2 CPUs, 24 GB of memory, data on ext4, PostgreSQL 15.18") {
		t.Errorf("the report does not name the machine:\n%s", b.String())
	}
}

func TestReport_markdown(t *testing.T) {
	t.Parallel()
	_, table, _ := strings.Cut(sampleReport().Markdown(), "|---|\n")
	want := `| index | none | one | 0.10 | 20.00 → 0.25 |  |  | p50 80 times shorter; 8.0 → 2.0 kB of WAL per request |
| setting | off | on | 0.10 | 2.00 → 2.02 |  |  | no measurable effect (p50 0.90 to 1.10 times as long); B could not sustain the request rate, so its latencies grow with the duration of the run |
`
	if diff := cmp.Diff(want, table); diff != "" {
		t.Error(diff)
	}
}

// The output of --json is the source of docs/internals/benchmarks/tuning.md and of the recommendations.
func TestReport_survivesJSON(t *testing.T) {
	t.Parallel()
	text, err := json.Marshal(sampleReport())
	if err != nil {
		t.Fatal(err)
	}
	var got Report
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(sampleReport(), got); diff != "" {
		t.Error(diff)
	}
}

// All experiments together, with their default duration and their preparation, take at most 15 minutes.
func TestExperiments_takeAQuarterOfAnHour(t *testing.T) {
	t.Parallel()
	const each, preparation, limit = 45 * time.Second, 15 * time.Second, 15 * time.Minute
	var total time.Duration
	for _, e := range Experiments(nil) {
		total += each + preparation
		if e.Long {
			total += each
		}
	}
	if total > limit {
		t.Errorf("the experiments take %s, want at most %s", total, limit)
	}
}
