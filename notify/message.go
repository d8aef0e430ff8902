// Package notify decides what people are told, and keeps count of who has been told what. Package
// courier beside it carries that out.
//
// Its ledger is in neither Raft nor PostgreSQL, since it is needed most when they are down. Each
// node keeps a copy, and copies merge in any order to the same. Nodes that reach each other agree
// on one that speaks; nodes that do not both speak, so a message may come twice, and is not lost.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package notify

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Kind is what a message is about. Receivers' programs go by it, so values never change.
type Kind string

// Kinds of messages.
const (
	KindFailover      Kind = "failover"
	KindWritesBlocked Kind = "writes_blocked"
	KindFinding       Kind = "finding"
	KindSplit         Kind = "experiment_split"
	KindPaused        Kind = "experiment_paused"
	KindSwitchedOff   Kind = "experiment_switched_off"
	KindAnswer        Kind = "experiment_answer"
	KindTest          Kind = "test"
	KindHeartbeat     Kind = "heartbeat"
)

// Message is what a receiver gets.
type Message struct {
	ID       string           `json:"id"` // the same if it comes twice
	Kind     Kind             `json:"kind"`
	Severity explain.Severity `json:"severity"`
	Over     bool             `json:"over"`    // what an earlier message of the same subject said has ended
	Subject  string           `json:"subject"` // for programs
	At       time.Time        `json:"at"`

	Cluster    string           `json:"cluster"`
	SeenBy     pgcluster.NodeID `json:"seen_by"`
	Node       pgcluster.NodeID `json:"node,omitempty"`
	Code       explain.Code     `json:"code,omitempty"`
	Experiment string           `json:"experiment,omitempty"`

	Summary string `json:"summary"` // one line
	Do      string `json:"do,omitempty"`
}

// maxText bounds a summary and what to do, in characters.
const maxText = 600

// oneLine makes of what people and programs have written a text that fits any header or log.
func oneLine(text string) string {
	runes := []rune(strings.Join(strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }), " "))
	if len(runes) > maxText {
		runes = append(runes[:maxText-1], '…')
	}
	return string(runes)
}

// Topic returns which receivers want m.
func (m Message) Topic() Topic {
	switch {
	case m.Experiment != "":
		return TopicExperiments
	case m.Kind == KindFinding && m.Severity != explain.SeverityCritical:
		return TopicWarnings
	}
	return TopicCluster
}

// Title is the first line for people.
func (m Message) Title() string {
	state := string(m.Severity)
	if m.Over {
		state = "over"
	}
	return fmt.Sprintf("[%s] %s: %s", m.Cluster, state, m.Summary)
}

// Details are the lines after the title.
func (m Message) Details() string {
	text := fmt.Sprintf("seen by %s at %s", m.SeenBy, explain.Time(m.At))
	if m.Do != "" {
		text = "what to do: " + m.Do + "\n" + text
	}
	return text
}
