// Package finding defines the findings that pgctl doctor, the console, the metric xpd_finding and
// notifications show.
//
// Each feature declares the codes and the text of its own findings. A node sends these findings
// to the other nodes in its report, and failover/explain adds the findings about the cluster.
// Programs outside xpd use the aliases of these types in the package failover.
package finding

import (
	"slices"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Code identifies a kind of finding, such as XPD-D012. A code never changes its meaning.
// docs/reference/doctor-codes.md lists all codes.
type Code string

// Severity says how urgently a finding needs attention.
//
//openapi:schema {"enum": ["critical", "warning", "notice"]}
type Severity string

// Severities, from the most urgent to the least urgent.
const (
	SeverityCritical Severity = "critical" // The problem needs attention now.
	SeverityWarning  Severity = "warning"  // The problem needs attention today.
	SeverityNotice   Severity = "notice"   // The finding is informational and needs no action.
)

// Finding is a current or upcoming problem, with its remedy.
type Finding struct {
	Code     Code             `json:"code"` // The meaning of a code never changes. docs/reference/doctor-codes.md lists all codes.
	Severity Severity         `json:"severity"`
	Node     pgcluster.NodeID `json:"node,omitempty"` // The affected node. It is empty if the finding is about the whole cluster.
	Problem  string           `json:"problem"`        // A description of the problem.
	Do       string           `json:"do"`             // The suggested next step.
}

// CompareSeverities orders severities, the most urgent first.
func CompareSeverities(a, b Severity) int {
	order := []Severity{SeverityCritical, SeverityWarning, SeverityNotice}
	return slices.Index(order, a) - slices.Index(order, b)
}

// Verdict returns ok, warning or critical for findings that are sorted by severity.
func Verdict(sorted []Finding) string {
	if len(sorted) == 0 || sorted[0].Severity == SeverityNotice {
		return "ok"
	}
	return string(sorted[0].Severity)
}

// WarnAbout returns one warning that lists the items after the problem, or nil if there are no items.
func WarnAbout(items []string, code Code, problem, remedy string) []Finding {
	if len(items) == 0 {
		return nil
	}
	return []Finding{{Code: code, Severity: SeverityWarning, Problem: problem + ": " + words.ShortList(items), Do: remedy}}
}

// AddToReport appends findings to the report of the node that found them.
func AddToReport(r *pgcluster.Report, findings []Finding) {
	for _, f := range findings {
		r.Findings = append(r.Findings, pgcluster.ReportedFinding{Code: string(f.Code), Severity: string(f.Severity), Problem: f.Problem, Do: f.Do})
	}
}

// ReadReport returns the findings in a report. Each finding names the reporting node.
func ReadReport(r pgcluster.Report) []Finding {
	var findings []Finding
	for _, f := range r.Findings {
		findings = append(findings, Finding{Code: Code(f.Code), Severity: Severity(f.Severity), Node: r.Node, Problem: f.Problem, Do: f.Do})
	}
	return findings
}
