package loader

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/finding"
)

const codeFeedFails finding.Code = "XPD-D053"

// listFindings returns the findings about feeds. Only the primary's node has any.
func (r *Runner) listFindings() []finding.Finding { return WarnAboutFeeds(r.Troubles()) }

// Troubles lists the feeds that need attention, each with the reason.
func (r *Runner) Troubles() []string {
	var all []string
	for _, e := range *r.last.Load() {
		if _, why := e.evaluate(r.o.Store.Now()); why != "" {
			all = append(all, fmt.Sprintf("%s (%s)", e.Name, why))
		}
	}
	return all
}

// WarnAboutFeeds returns the finding for a result of [Runner.Troubles].
func WarnAboutFeeds(troubles []string) []finding.Finding {
	return finding.WarnAbout(troubles, codeFeedFails, "runs feeds that bring no data",
		"xpd feed list shows the reason; fix the source or the feed's definition, then run xpd feed resume NAME; xpd feed pause silences a feed")
}
