package clustertext

import (
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
)

// worstFinding returns the finding that pgctl status shows, and the number of further findings. It ignores notices,
// which only pgctl doctor shows.
func worstFinding(c client.Cluster) (f failover.Finding, more int) {
	problems := slices.DeleteFunc(slices.Clone(c.Findings), func(f failover.Finding) bool { return f.Severity == failover.SeverityNotice })
	if len(problems) == 0 {
		return failover.Finding{}, 0
	}
	return problems[0], len(problems) - 1
}

// PrintFinding writes a finding's problem and its remedy, which is the field Do.
func PrintFinding(b *strings.Builder, f failover.Finding) {
	nodeSuffix := ""
	if f.Node != "" {
		nodeSuffix = " " + string(f.Node)
	}
	display.WriteWrapped(b, "  ", "%s %s%s: %s", f.Code, f.Severity, nodeSuffix, f.Problem)
	PrintRemedy(b, f)
}

// PrintRemedy writes what to do about a finding.
func PrintRemedy(b *strings.Builder, f failover.Finding) {
	display.WriteWrapped(b, "  ", "  what to do: %s", f.Do)
}

// FormatProblem returns a finding's problem, prefixed with the affected node if there is one.
func FormatProblem(f failover.Finding) string {
	if f.Node == "" {
		return f.Problem
	}
	return string(f.Node) + ": " + f.Problem
}
