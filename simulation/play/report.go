package play

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/simulation/oracle"
)

// Report is the result of a simulation.
type Report struct {
	Seed        uint64 `json:"seed"`
	People      int    `json:"people"`
	Visits      int    `json:"visits"`
	Requests    int    `json:"requests"`
	Retried     int    `json:"retried"` // requests that were retried on another node
	Failed      int    `json:"failed"`  // requests without a successful response
	Experiments int    `json:"experiments"`
	Assignments int    `json:"assignments"` // stored assignments
	Taken       int    `json:"taken"`       // assignments, exposures and events that the service or a Recorder accepted
	Lost        int    `json:"lost"`        // accepted items that were not stored

	Local Local `json:"local,omitzero"`

	Edits  map[string]int `json:"edits"`  // counts for "made" and "refused"
	Faults map[string]int `json:"faults"` // counts by fault name

	Latest     float64            `json:"latest_edit_seconds"` // the longest time for which a replaced version was still used
	Checked    map[string]int     `json:"checked"`             // comparisons, by check
	Wrong      map[string]int     `json:"wrong"`               // violations, by check
	Tests      []oracle.Test      `json:"tests"`               // statistical tests
	Violations []oracle.Violation `json:"violations"`          // the first few violations of each check
}

// Local holds the results of local evaluation.
type Local struct {
	Questions int `json:"questions"`
	Answered  int `json:"answered"` // requests that were evaluated without a node
	Unheard   int `json:"unheard"`  // see oracle.Judge.Unheard
}

// Err returns the first violation, or nil.
func (r Report) Err() error {
	if len(r.Violations) == 0 {
		return nil
	}
	return fmt.Errorf("seed %d: %s", r.Seed, r.Violations[0])
}

// WriteText writes the report as human-readable text.
func (r Report) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%d people made %d visits and %d requests; %d asked a second node, %d got no answer.\n",
		r.People, r.Visits, r.Requests, r.Retried, r.Failed)
	fmt.Fprintf(&b, "%d experiments with %d assignments were edited %d times; %d more edits were refused, as they must be.\n",
		r.Experiments, r.Assignments, r.Edits["made"], r.Edits["refused"])
	fmt.Fprintf(&b, "Of %d assignments, exposures and events that were taken, %d were lost.\n", r.Taken, r.Lost)
	fmt.Fprintf(&b, "An edit was in force on every node after %.1f s at most.\n", r.Latest)
	if l := r.Local; l.Questions > 0 {
		fmt.Fprintf(&b, "Shops with a lease answered %d of %d questions by themselves; %d came with other attributes before an enrolment could be known.\n",
			l.Answered, l.Questions, l.Unheard)
	}
	for _, name := range slices.Sorted(maps.Keys(r.Faults)) {
		fmt.Fprintf(&b, "%d × %s\n", r.Faults[name], name)
	}
	b.WriteString("\n  checked    wrong\n")
	for _, name := range slices.Sorted(maps.Keys(r.Checked)) {
		fmt.Fprintf(&b, "%9d  %7d  %s\n", r.Checked[name], r.Wrong[name], name)
	}
	if len(r.Violations) == 0 {
		fmt.Fprintf(&b, "\nNo promise was broken. --seed %d makes the same people and edits again.\n", r.Seed)
	} else {
		fmt.Fprintf(&b, "\nBroken with --seed %d:\n", r.Seed)
	}
	for _, v := range r.Violations {
		fmt.Fprintf(&b, "  %s\n", v)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
