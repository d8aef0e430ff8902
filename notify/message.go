// Package notify decides which notifications to send, and tracks their delivery to each receiver. Package
// notify/courier sends them.
//
// The ledger of notifications is stored in neither Raft nor PostgreSQL, because it is needed most when those are down.
// Each node keeps a copy, and merging copies gives the same result in any order. Nodes that can reach each other agree
// on one node that sends. During a network partition both sides send, so delivery is at-least-once.
//
// The package's API is for xpd's own use and may change: see docs/reference/compatibility.md.
package notify

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Kind is the type of a message. Receivers depend on the values, so they never change.
type Kind string

// Kinds of messages.
const (
	KindFailover      Kind = "failover"
	KindSite          Kind = "site"
	KindWritesBlocked Kind = "writes_blocked"
	KindFinding       Kind = "finding"
	KindSplit         Kind = "experiment_split"        // an experiment has a sample ratio mismatch (SRM)
	KindPaused        Kind = "experiment_paused"       // an experiment was paused automatically
	KindSwitchedOff   Kind = "experiment_switched_off" // a guardrail triggered an experiment's kill switch
	KindAnswer        Kind = "experiment_answer"       // a treatment is significantly ahead, or the result is final
	KindTest          Kind = "test"
	KindHeartbeat     Kind = "heartbeat"

	KindFlagChanged        Kind = "flag_changed" // a feature flag was created, changed, switched on or deleted
	KindFlagSwitchedOff    Kind = "flag_switched_off"
	KindFlagProposed       Kind = "flag_proposed"        // a change of a flag is waiting for approval
	KindFlagProposalClosed Kind = "flag_proposal_closed" // a proposal ended without an approval
)

// Message is a notification, as delivered to a receiver.
type Message struct {
	ID       string           `json:"id"` // A message that is delivered twice has the same ID.
	Kind     Kind             `json:"kind"`
	Severity finding.Severity `json:"severity"`
	Over     bool             `json:"over"`    // True if the condition in an earlier message with the same subject is resolved.
	Subject  string           `json:"subject"` // A machine-readable key for the condition.
	At       time.Time        `json:"at"`

	Cluster    string           `json:"cluster"`
	SeenBy     pgcluster.NodeID `json:"seen_by"`        // The node that created the message.
	Node       pgcluster.NodeID `json:"node,omitempty"` // The affected node.
	Code       finding.Code     `json:"code,omitempty"`
	Experiment string           `json:"experiment,omitempty"`
	Flag       string           `json:"flag,omitempty"`

	Summary string `json:"summary"`      // A one-line summary.
	Do      string `json:"do,omitempty"` // The suggested next step.
}

// maxText limits the length of Summary and Do, in characters.
const maxText = 600

// toSingleLine turns arbitrary text into a single line of limited length, which is safe in a header or a log.
func toSingleLine(text string) string {
	runes := []rune(strings.Join(strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }), " "))
	if len(runes) > maxText {
		runes = append(runes[:maxText-1], '…')
	}
	return string(runes)
}

// Topic returns the topic of m, which determines its receivers.
func (m Message) Topic() Topic {
	switch {
	case strings.HasPrefix(string(m.Kind), "flag_"):
		return TopicFlags
	case m.Experiment != "":
		return TopicExperiments
	case m.Kind == KindFinding && m.Severity != finding.SeverityCritical:
		return TopicWarnings
	}
	return TopicCluster
}

// Title returns the first line of the human-readable message.
func (m Message) Title() string {
	state := string(m.Severity)
	if m.Over {
		state = "resolved"
	}
	return fmt.Sprintf("[%s] %s: %s", m.Cluster, state, m.Summary)
}

// Details returns the lines that follow the title.
func (m Message) Details() string {
	text := fmt.Sprintf("reported by %s at %s", m.SeenBy, explain.Time(m.At))
	if m.Do != "" {
		text = "what to do: " + m.Do + "\n" + text
	}
	return text
}
