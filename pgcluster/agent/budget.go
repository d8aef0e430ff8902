package agent

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/finding"
)

const (
	codeAdoptionBudget finding.Code = "XPD-D084" // The adoption will change max_connections or the connections for applications.
	codeNoBudget       finding.Code = "XPD-D085" // max_connections leaves no connection for applications.
)

// reportAdoptionBudget announces what the adoption will do to the connections of the applications.
func (t *adopter) reportAdoptionBudget() {
	plan := t.userSettings.PlanAdoptionBudget(t.describeForeign())
	f := finding.Finding{
		Code: codeAdoptionBudget, Severity: finding.SeverityNotice,
		Problem: fmt.Sprintf("the adoption will change max_connections from %d to %d, so that applications keep their %d connections and xpd has its own",
			plan.Before.Max, plan.After.Max, plan.Before.ForApplications()),
		Do: "no action is needed; to choose another value, set max_connections under pg-setting in xpd.yaml on each host",
	}
	if plan.After.ForApplications() < plan.Before.ForApplications() {
		f.Severity = finding.SeverityWarning
		f.Problem = fmt.Sprintf("applications have %d connections now, but after the adoption %s", plan.Before.ForApplications(), plan.After)
		f.Do = fmt.Sprintf("before the adoption, remove max_connections from pg-setting in xpd.yaml or raise the value to %d, and restart xpd",
			plan.Before.ForApplications()+plan.After.Overhead())
	}
	t.publisher.publishFindings([]finding.Finding{f}, codeAdoptionBudget)
}

// reportBudget warns about a budget that has become too small in ways that pgctl cannot refuse, such as ALTER SYSTEM, a
// host's own settings or additional nodes.
func (mt *maintainer) reportBudget() {
	var findings []finding.Finding
	if b := mt.userSettings.Budget(nil); b.ForApplications() == 0 {
		findings = append(findings, finding.Finding{
			Code: codeNoBudget, Severity: finding.SeverityWarning, Problem: b.String(),
			Do: fmt.Sprintf("run pgctl settings set max_connections=NUMBER with %d plus the connections of the applications, then pgctl restart --all; "+
				"reset a value from ALTER SYSTEM first", b.Overhead()),
		})
	}
	mt.publisher.publishFindings(findings, codeNoBudget)
	mt.publisher.publishFindings(nil, codeAdoptionBudget)
}
