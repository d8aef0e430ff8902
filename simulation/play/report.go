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
	People      int    `json:"people"` // simulated users
	Visits      int    `json:"visits"`
	Requests    int    `json:"requests"`
	Retried     int    `json:"retried"` // requests that were retried on another node
	Failed      int    `json:"failed"`  // requests without a successful response
	Experiments int    `json:"experiments"`
	Assignments int    `json:"assignments"` // stored assignments
	Taken       int    `json:"taken"`       // assignments, exposures and events that the service or a Recorder accepted
	Lost        int    `json:"lost"`        // accepted items that were not stored

	Exposures     int `json:"buffered_exposures"` // the part of Taken that is exposures accepted by an edge or a Recorder
	LostExposures int `json:"lost_exposures"`     // the part of Exposures that was not stored

	Local Local `json:"local,omitzero"`

	Edits  map[string]int `json:"edits"`  // counts for "made" and "refused"
	Faults map[string]int `json:"faults"` // counts by fault name

	Latest     float64            `json:"latest_edit_seconds"` // the longest use of a replaced experiment version, in seconds
	Checked    map[string]int     `json:"checked"`             // comparisons, by check
	Wrong      map[string]int     `json:"wrong"`               // violations, by check
	Tests      []oracle.Test      `json:"tests"`               // statistical tests
	Violations []oracle.Violation `json:"violations"`          // the first few violations of each check
}

// Local holds the results of local evaluation.
type Local struct {
	Questions int `json:"questions"` // assignment requests to applications with local evaluation, and to edges
	ToEdges   int `json:"to_edges"`  // the part of Questions that went to edges
	Answered  int `json:"answered"`  // requests that were evaluated without a node
	Unheard   int `json:"unheard"`   // requests in which an enrolled unit was rejected by a responder that could not know of the enrollment yet
}

// Err returns the first violation, or nil.
func (r Report) Err() error {
	if len(r.Violations) == 0 {
		return nil
	}
	return fmt.Errorf("seed %d: %s", r.Seed, formatViolation(r.Violations[0]))
}

// WriteText writes the report as human-readable text.
func (r Report) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%d users made %d visits and %d requests; %d requests were retried and %d failed.\n",
		r.People, r.Visits, r.Requests, r.Retried, r.Failed)
	fmt.Fprintf(&b, "%d experiments with %d assignments were edited %d times; %d invalid edits were correctly rejected.\n",
		r.Experiments, r.Assignments, r.Edits["made"], r.Edits["refused"])
	fmt.Fprintf(&b, "Of %d accepted assignments, exposures and events, %d were lost.\n", r.Taken, r.Lost)
	fmt.Fprintf(&b, "Of %d exposures that edges and SDKs buffered, %d were lost.\n", r.Exposures, r.LostExposures)
	fmt.Fprintf(&b, "Every edit took effect on all nodes within %.1f s.\n", r.Latest)
	if l := r.Local; l.Questions > 0 {
		fmt.Fprintf(&b, "Local evaluation served %d of %d requests without a node; %d requests had different attributes before the unit's enrollment had propagated.\n",
			l.Answered, l.Questions, l.Unheard)
	}
	if r.Local.ToEdges > 0 {
		fmt.Fprintf(&b, "Edges behind a round-robin load balancer received %d of these requests.\n", r.Local.ToEdges)
	}
	for _, name := range slices.Sorted(maps.Keys(r.Faults)) {
		fmt.Fprintf(&b, "%d × %s\n", r.Faults[name], displayName(name))
	}
	b.WriteString("\n  checked   failed\n")
	for _, name := range slices.Sorted(maps.Keys(r.Checked)) {
		fmt.Fprintf(&b, "%9d  %7d  %s\n", r.Checked[name], r.Wrong[name], displayName(name))
	}
	if len(r.Violations) == 0 {
		fmt.Fprintf(&b, "\nNo guarantee was violated. Use --seed %d to repeat the same users and edits.\n", r.Seed)
	} else {
		fmt.Fprintf(&b, "\nViolations with --seed %d:\n", r.Seed)
	}
	for _, v := range r.Violations {
		fmt.Fprintf(&b, "  %s\n", formatViolation(v))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func formatViolation(v oracle.Violation) string {
	v.Check = displayName(v.Check)
	return v.String()
}

// displayName returns the label of a check or a fault in text output. The names themselves are JSON keys, which cannot change.
func displayName(name string) string {
	labels := map[string]string{
		"edits are in force":                        "edits take effect in time",
		"edits wait for leases":                     "edits wait for SDK leases",
		"events that were taken are stored":         "accepted events are stored",
		"every request is answered":                 "every request succeeds",
		"exposures that a Recorder took are stored": "buffered exposures are stored",
		"one experiment of a layer":                 "experiments of a layer are mutually exclusive",
		"reasons fit the rules":                     "reasons match the assignment rules",
		"shares and independence":                   "sample ratios and independence",
		"slots are for ever":                        "a unit's traffic slot never changes",
		"treatments are for ever":                   "treatments are sticky",
		"values":                                    "parameter values",
		"what was told is stored":                   "acknowledged assignments and exposures are stored",
		"who may be enrolled":                       "only eligible units are enrolled",

		killShop:     "kill -9 of an application process",
		hangShop:     "an application process hangs for less than its SDK lease",
		hangShopLong: "an application process hangs for longer than its SDK lease",
	}
	if label, ok := labels[name]; ok {
		return label
	}
	return name
}
