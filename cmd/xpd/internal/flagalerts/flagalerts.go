// Package flagalerts turns the queued changes of feature flags into notifications.
package flagalerts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/flagoutbox"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/notify"
)

const (
	interval = 5 * time.Second
	// maxSeparate limits the messages of each kind in one step. Only the latest 100 messages are retried, so a file with
	// many flags would otherwise displace an undelivered message about the cluster.
	maxSeparate = 5
)

// NewTask returns the background task. queue adds a message unless it is a duplicate, and reports whether the message is recorded.
func NewTask(db pgtx.DB, queue func(notify.Message) bool) task.Task {
	send := func(entries []flagoutbox.Entry) bool {
		for _, m := range buildMessages(entries) {
			if !queue(m) {
				return false
			}
		}
		return true
	}
	return task.Task{Name: "flag_alerts", Interval: interval, Step: func(ctx context.Context) error { return flagoutbox.Drain(ctx, db, send) }}
}

// buildMessages returns one message for each entry, in order. If a kind has more than maxSeparate entries, one message in the
// place of its last entry stands for all of them.
func buildMessages(entries []flagoutbox.Entry) (messages []notify.Message) {
	byKind := make(map[flagoutbox.Kind][]flagoutbox.Entry)
	for _, e := range entries {
		byKind[e.Kind] = append(byKind[e.Kind], e)
	}
	for _, e := range entries {
		switch group := byKind[e.Kind]; {
		case len(group) <= maxSeparate:
			messages = append(messages, buildMessage(e))
		case e.ID == group[len(group)-1].ID:
			messages = append(messages, summarizeEntries(group))
		}
	}
	return messages
}

func buildMessage(e flagoutbox.Entry) notify.Message {
	// The subject includes the time, because a restore of the cluster reuses IDs.
	m := notify.Message{
		Kind: notify.KindFlagChanged, Severity: finding.SeverityNotice, Subject: fmt.Sprintf("flag/%s/%d/%d", e.Flag, e.ID, e.At.Unix()),
		At: e.At, Flag: e.Flag, Summary: e.Summary,
	}
	switch e.Kind {
	case flagoutbox.KindChanged:
	case flagoutbox.KindSwitchedOff:
		m.Kind, m.Severity = notify.KindFlagSwitchedOff, finding.SeverityWarning
		m.Do = "every unit gets the default value; to serve the rules again, run xpd flag switch-on " + e.Flag
	case flagoutbox.KindProposed:
		m.Kind, m.Do = notify.KindFlagProposed, "review the change on the flag's page, or run xpd flag approve "+e.Flag
	case flagoutbox.KindProposalClosed:
		m.Kind = notify.KindFlagProposalClosed
	}
	return m
}

// summarizeEntries returns one message for several entries of the same kind.
func summarizeEntries(group []flagoutbox.Entry) notify.Message {
	keys := make([]string, len(group))
	for i, e := range group {
		keys[i] = e.Flag
	}
	slices.Sort(keys)
	last := group[len(group)-1]
	noun := map[flagoutbox.Kind]string{
		flagoutbox.KindChanged: "changes", flagoutbox.KindSwitchedOff: "kill switches",
		flagoutbox.KindProposed: "proposals", flagoutbox.KindProposalClosed: "closed proposals",
	}[last.Kind]
	m := buildMessage(last)
	m.Flag, m.Subject = "", fmt.Sprintf("flags/%d/%d", last.ID, last.At.Unix())
	m.Summary = fmt.Sprintf("%d %s of flags: %s", len(group), noun, strings.Join(slices.Compact(keys), ", "))
	m.Do = "see each flag's history in the console, or run xpd flag versions KEY"
	return m
}
