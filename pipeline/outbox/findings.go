package outbox

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
)

const codeSinkFails finding.Code = "XPD-D050"

// listFindings returns the findings about sinks for pgctl doctor. Only the primary's node has any.
func (r *Runner) listFindings() []finding.Finding { return WarnAboutSinks(r.Troubles()) }

// Troubles lists the sinks that need attention, each with the reason.
func (r *Runner) Troubles() []string {
	var problems []string
	for _, s := range r.statuses() {
		if reason := s.Trouble(time.Now()); reason != "" {
			problems = append(problems, fmt.Sprintf("%s (%s)", s.Name, reason))
		}
	}
	return problems
}

// WarnAboutSinks returns the finding for a result of [Runner.Troubles].
func WarnAboutSinks(troubles []string) []finding.Finding {
	return finding.WarnAbout(troubles, codeSinkFails, "cannot keep these sinks up to date",
		"xpd sink list shows the details; fix the sink, its credentials or the network, and the sink continues from its offset; xpd sink delete deletes a sink")
}
