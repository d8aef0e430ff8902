package courier

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/finding"
)

// codeReceiverUnreachable is the pgctl doctor code for receivers to which this node cannot send notifications.
const codeReceiverUnreachable finding.Code = "XPD-D049"

// Findings returns this node's findings about notifications.
func (c *Courier) Findings() []finding.Finding { return WarnAboutReceivers(c.Failing()) }

// Failing lists the receivers that this node cannot reach, each with the reason.
func (c *Courier) Failing() []string {
	var failing []string
	for _, sn := range c.senders {
		if reason := sn.failureReason(); reason != "" {
			failing = append(failing, fmt.Sprintf("%s (%s)", sn.Name, reason))
		}
	}
	return failing
}

// WarnAboutReceivers returns the finding for a result of [Courier.Failing].
func WarnAboutReceivers(failing []string) []finding.Finding {
	return finding.WarnAbout(failing, codeReceiverUnreachable, "cannot send messages to",
		"fix the address, the credentials or the network; pgctl notify test --all sends a test message, and xpd retries the queued messages")
}
