package notify

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
)

// siteMessages returns a message for each change of this site's role at or after since, and within the last 24 hours.
func siteMessages(history []failover.Event, since, now time.Time) []Message {
	var messages []Message
	for _, e := range history {
		if e.At.Before(since) || now.Sub(e.At) >= Stale {
			continue
		}
		m := Message{
			Kind: KindSite, Severity: finding.SeverityWarning, At: e.At, Node: e.Node, Summary: e.Reason, Do: "run pgctl site status to see the roles of the sites",
			Subject: fmt.Sprintf("site/%s/%d/%d", strings.ReplaceAll(e.Kind, " ", "-"), e.Epoch, e.At.Unix()),
		}
		switch {
		case e.Kind == string(failover.KindSiteSwitchover):
			m.Summary = "this site has handed the active role " + e.Reason
		case e.Kind == string(failover.KindTakeover) || isRetriedSitePromotion(e):
			m.Summary = fmt.Sprintf("this site has taken over in %s, and %s is the primary: %s", words.Elapsed(e.Took), e.Node, e.Reason)
		case e.Kind == "data loss accepted" && strings.HasPrefix(e.Reason, "forced promotion of site "):
			m.Severity = finding.SeverityCritical
			m.Do = fmt.Sprintf("acknowledged writes may be lost: run pgctl history %d to see the extent, and pgctl site status to see whether the other site is fenced", e.Epoch)
		default:
			continue
		}
		messages = append(messages, m)
	}
	return messages
}

// isRetriedSitePromotion reports whether e is a forced promotion of a site that continued as a failover after a failed attempt.
// Unlike other failovers, it may have lost writes.
func isRetriedSitePromotion(e failover.Event) bool {
	return e.Kind == string(failover.KindFailover) && len(e.Steps) > 0 && e.Steps[0].Phase == failover.PhaseFence
}
