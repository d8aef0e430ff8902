package failover

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Trial is a change of PostgreSQL's settings that one standby has first, and that goes back
// by itself unless people confirm it in time.
type Trial struct {
	ID     uint64            `json:"id"` // counted like operations
	Phase  TrialPhase        `json:"phase"`
	Set    map[string]string `json:"set"`              // what is tried, by name
	Was    map[string]string `json:"was,omitempty"`    // what people had chosen before; the others had their default
	Canary pgcluster.NodeID  `json:"canary,omitempty"` // has it first; empty in a cluster of one
	Watch  time.Duration     `json:"watch_ns"`         // for so long the canary is watched
	Within time.Duration     `json:"within_ns"`        // so much time have people to confirm it
	Reason string            `json:"reason"`
	Began  time.Time         `json:"began"`
	Since  time.Time         `json:"since"`          // in this phase; on the canary, once it is in force
	Until  time.Time         `json:"until,omitzero"` // of TrialConfirm: then it goes back
	Epoch  uint64            `json:"epoch"`          // when the phase began
	// Restart is the last operation that restarted nodes in this phase, of so many.
	Restart  uint64 `json:"restart,omitempty"`
	Restarts int    `json:"restarts,omitempty"`
	InForce  bool   `json:"in_force,omitempty"` // on the canary
	// Usual is how long 95 of 100 requests took at most before, on the slowest node.
	Usual time.Duration `json:"usual_ns,omitempty"`
	Why   string        `json:"why,omitempty"`    // of TrialBack
	Undo  uint64        `json:"undoes,omitempty"` // the confirmed trial that is taken back
}

// TrialPhase is the step a trial is in.
type TrialPhase string

// Phases of a trial, in their order. TrialBack may follow any of the others.
const (
	TrialCanary  TrialPhase = "canary"  // one standby has the settings, and is watched
	TrialAll     TrialPhase = "all"     // every node gets them
	TrialConfirm TrialPhase = "confirm" // all have them; people are waited for
	TrialBack    TrialPhase = "back"    // every node gets what it had
)

// Kinds of the events of a trial.
const (
	EventTrial     = "trial"            // it began
	EventConfirmed = "trial confirmed"  // what was tried stays
	EventTakenBack = "trial taken back" // all is as before
)

// TrialRecord is what the history keeps of a trial.
type TrialRecord struct {
	ID   uint64            `json:"id"`
	Set  map[string]string `json:"set"`
	Was  map[string]string `json:"was,omitempty"`
	Undo uint64            `json:"undoes,omitempty"` // the trial that was taken back after it was confirmed
}

func (t Trial) record() *TrialRecord {
	return &TrialRecord{ID: t.ID, Set: t.Set, Was: t.Was, Undo: t.Undo}
}

// Changes tells what differs, a phrase for each setting.
func (t TrialRecord) Changes() string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(t.Set)) {
		out = append(out, fmt.Sprintf("%s %s, was %s", name, quoted(t.Set, name), quoted(t.Was, name)))
	}
	return strings.Join(out, "; ")
}

// Bounds of a trial.
const (
	maxWatch      = time.Hour
	maxWithin     = 24 * time.Hour
	trialPatience = 2 * time.Minute  // with what should take seconds
	trialAway     = 30 * time.Second // without streaming for so long, a node suffers from what is tried
	trialClosed   = 30 * time.Second // without a primary for so long, what is tried may be why
	trialRestarts = 3                // attempts to restart nodes with what they had before
)

// requestsWindow is what the figures of requests in a report are of.
const requestsWindow = 10 * time.Second

// ConfigOf returns what node id applies by itself: what the cluster has agreed on and, on a
// canary, what is tried.
func (s State) ConfigOf(id pgcluster.NodeID) pgcluster.Config {
	c := s.Config()
	if t := s.Trial; t != nil && t.Phase == TrialCanary && t.Canary == id {
		c.Settings = with(c.Settings, t.Set)
	}
	return c
}

// with returns settings with others put over them. Neither is changed.
func with(settings, others map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, settings)
	maps.Copy(all, others)
	return all
}

// refusedOn returns what the PostgreSQL of r does not take of what is tried, and why, or "".
func (t Trial) refusedOn(r pgcluster.Report) string {
	for _, text := range r.Refused {
		name, _, _ := strings.Cut(text, "=")
		if value, tried := t.Set[name]; tried && strings.HasPrefix(text, name+"="+value+": ") {
			return fmt.Sprintf("PostgreSQL on %s does not take %s", r.Node, text)
		}
	}
	return ""
}

// pendingOn returns the settings of the trial that wait for a restart of r's PostgreSQL.
func (t Trial) pendingOn(r pgcluster.Report) []string {
	return slices.DeleteFunc(slices.Clone(r.Pending), func(name string) bool { _, tried := t.Set[name]; return !tried })
}

// String says what a trial is at, in the words of the status.
func (t Trial) String() string {
	switch t.Phase {
	case TrialCanary:
		return fmt.Sprintf("%s tries them", t.Canary)
	case TrialAll:
		return "all nodes get them"
	case TrialConfirm:
		return fmt.Sprintf("all nodes have them, until %s unless that is confirmed", explain.Time(t.Until))
	case TrialBack:
		return "they go back: " + t.Why
	}
	return string(t.Phase)
}
