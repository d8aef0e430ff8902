package play

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/simulation/oracle"
)

// Report is what came of a simulation.
type Report struct {
	Seed        uint64 `json:"seed"`
	People      int    `json:"people"`
	Visits      int    `json:"visits"`
	Requests    int    `json:"requests"`
	Retried     int    `json:"retried"` // asked a second node, too
	Failed      int    `json:"failed"`  // without an answer
	Experiments int    `json:"experiments"`
	Assignments int    `json:"assignments"` // that are stored
	Taken       int    `json:"taken"`       // assignments, exposures and events that the service or a Recorder took
	Lost        int    `json:"lost"`        // of these

	Local Local `json:"local,omitzero"`

	Edits  map[string]int `json:"edits"`  // made and refused
	Faults map[string]int `json:"faults"` // by what was done

	Latest     float64            `json:"latest_edit_seconds"` // how long a node went by a version that was replaced
	Checked    map[string]int     `json:"checked"`             // answers, by check
	Wrong      map[string]int     `json:"wrong"`               // of these
	Tests      []oracle.Test      `json:"tests"`               // statistical ones
	Violations []oracle.Violation `json:"violations"`          // the first few of each check
}

// Local is what came of the shops that decide in their own process.
type Local struct {
	Questions int `json:"questions"`
	Answered  int `json:"answered"` // of these without a node
	Unheard   int `json:"unheard"`  // turned away for other attributes before their enrolment could be known
}

// Err returns an error if a promise was broken.
func (r Report) Err() error {
	if len(r.Violations) == 0 {
		return nil
	}
	return fmt.Errorf("seed %d: %s", r.Seed, r.Violations[0])
}

// WriteText prints the report for people.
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
