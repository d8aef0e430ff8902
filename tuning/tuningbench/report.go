package tuningbench

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"
)

// Report holds the results of a run.
type Report struct {
	Machine Machine  `json:"machine"`
	Seed    uint64   `json:"seed"`
	Rounds  int      `json:"rounds"`
	Seconds float64  `json:"seconds"` // duration of each experiment; a Long experiment takes twice as long
	Results []Result `json:"results"`
}

// Machine describes the machine on which the benchmark ran.
type Machine struct {
	CPUs       int    `json:"cpus"`
	Memory     int64  `json:"memory"` // bytes
	PostgreSQL string `json:"postgresql"`
	Filesystem string `json:"filesystem"` // filesystem of the data directory
}

// String returns a one-line description of the machine.
func (m Machine) String() string {
	const gib = 1 << 30
	return fmt.Sprintf("%d CPUs, %.0f GB of memory, data on %s, PostgreSQL %s", m.CPUs, float64(m.Memory)/gib, m.Filesystem, m.PostgreSQL)
}

// Result is the outcome of one experiment.
type Result struct {
	Name     string   `json:"name"`
	Asks     string   `json:"asks"`     // the question that the experiment answers
	A        string   `json:"a"`        // the name of the baseline variant
	B        string   `json:"b"`        // the name of the variant with the change under test
	Rate     float64  `json:"rate"`     // requests per second
	Requests int      `json:"requests"` // requests per variant
	Judged   float64  `json:"judged"`   // the percentile that decides the verdict, as a fraction such as 0.99
	Verdict  Verdict  `json:"verdict"`
	Effects  []Effect `json:"effects"`
	UsedA    Usage    `json:"used_a"`
	UsedB    Usage    `json:"used_b"`
	// Helps is true if B is significantly faster. The recommendations of package tuning cite Helps and Summary.
	Helps   bool   `json:"helps"`
	Summary string `json:"summary"`
}

// Millis is a duration that JSON shows in milliseconds.
type Millis time.Duration

// MarshalJSON writes milliseconds with microsecond precision.
func (m Millis) MarshalJSON() ([]byte, error) {
	return json.Marshal(float64(time.Duration(m).Microseconds()) / 1000) //nolint:mnd // microseconds per millisecond
}

// UnmarshalJSON reads what MarshalJSON writes.
func (m *Millis) UnmarshalJSON(text []byte) error {
	var ms float64
	err := json.Unmarshal(text, &ms)
	*m = Millis(ms * float64(time.Millisecond))
	return err
}

// String shows milliseconds with two decimals.
func (m Millis) String() string {
	return fmt.Sprintf("%.2f", time.Duration(m).Seconds()*1000) //nolint:mnd // milliseconds per second
}

// setVerdict derives Verdict, Helps and Summary from the effects, which were measured in the given number of rounds.
func (r *Result) setVerdict(rounds int) {
	var e Effect
	r.Verdict = TooLittle
	if i := slices.IndexFunc(r.Effects, func(e Effect) bool { return e.Percentile == r.Judged }); i >= 0 {
		e = r.Effects[i]
		r.Verdict = e.verdict(rounds)
	}
	r.Helps = r.Verdict == Helps
	switch r.Verdict {
	case Helps, Harms:
		r.Summary = e.String()
	case NoEffect:
		r.Summary = fmt.Sprintf("%s (%s %s times as long)", r.Verdict, percentileName(e.Percentile), e.formatInterval())
	case TooLittle:
		r.Summary = string(r.Verdict)
	}
	for _, note := range r.resourceNotes() {
		r.Summary += "; " + note
	}
}

// resourceNotes describes the differences between A and B other than latency.
func (r *Result) resourceNotes() []string {
	const kib, percent, tolerated = 1024, 100, 0.25 // Differences of up to 25 % are not reported.
	var out []string
	noteDifference := func(format string, a, b, minimum float64) {
		if max(a, b) >= minimum && math.Abs(a-b) > tolerated*max(a, b) {
			out = append(out, fmt.Sprintf(format, a, b))
		}
	}
	a, b := r.UsedA, r.UsedB
	noteDifference("%.1f → %.1f kB of WAL per request", float64(a.WALBytes)/kib, float64(b.WALBytes)/kib, 1)
	noteDifference("%.0f → %.0f kB of temporary files per request", float64(a.TempBytes)/kib, float64(b.TempBytes)/kib, 1)
	noteDifference("%.0f → %.0f %% HOT updates", a.HOT*percent, b.HOT*percent, 1)
	noteDifference("%.0f → %.0f checkpoints", float64(a.Checkpoints), float64(b.Checkpoints), 2) //nolint:mnd // a single checkpoint may be chance
	for _, w := range []struct {
		name   string
		behind bool
	}{{"A", a.Behind}, {"B", b.Behind}} {
		if w.behind {
			out = append(out, w.name+" could not sustain the request rate, so its latencies grow with the duration of the run")
		}
	}
	return out
}
