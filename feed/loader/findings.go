package loader

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/finding"
)

const codeFeedFails finding.Code = "XPD-D053"

// listFindings returns the findings about feeds for pgctl doctor. Only the primary's node has any.
func (r *Runner) listFindings() []finding.Finding { return WarnAboutFeeds(r.Troubles()) }

// Troubles lists the feeds that need attention, each with the reason.
func (r *Runner) Troubles() []string {
	var problems []string
	for _, e := range *r.last.Load() {
		if _, reason := e.evaluate(r.o.Store.Now()); reason != "" {
			problems = append(problems, fmt.Sprintf("%s (%s)", e.Name, reason))
		}
	}
	return problems
}

// WarnAboutFeeds returns the finding for a result of [Runner.Troubles].
func WarnAboutFeeds(troubles []string) []finding.Finding {
	return finding.WarnAbout(troubles, codeFeedFails, "these feeds are not loading data",
		"xpd feed list shows the reason; fix the source or the feed's definition, then run xpd feed resume NAME; xpd feed pause silences a feed")
}
