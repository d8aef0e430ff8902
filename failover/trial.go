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

// Trial is a change of PostgreSQL settings that applies to one standby first. It is reverted automatically unless an
// operator confirms it in time.
//
//openapi:name SettingsTrial
type Trial struct {
	ID       uint64            `json:"id"` // The ID comes from the same sequence as operation IDs.
	Phase    TrialPhase        `json:"phase"`
	Set      map[string]string `json:"set"`              // The new settings by name.
	Was      map[string]string `json:"was,omitempty"`    // The previously configured values. The other settings had their defaults.
	Canary   pgcluster.NodeID  `json:"canary,omitempty"` // The standby that gets the settings first. A single-node cluster has none.
	Watch    time.Duration     `json:"watch_ns"`         // How long the canary is observed.
	Within   time.Duration     `json:"within_ns"`        // The time limit for the confirmation.
	Reason   string            `json:"reason"`
	Began    time.Time         `json:"began"`
	Since    time.Time         `json:"since"`              // The start of the current phase. In the canary phase, the time at which the settings took effect.
	Until    time.Time         `json:"until,omitzero"`     // In the confirm phase, the time at which the settings are reverted.
	Epoch    uint64            `json:"epoch"`              // The epoch at the start of the current phase.
	Restart  uint64            `json:"restart,omitempty"`  // The last operation that restarted nodes in the current phase.
	Restarts int               `json:"restarts,omitempty"` // The number of such operations in the current phase.
	InForce  bool              `json:"in_force,omitempty"` // True if the settings are in effect on the canary.
	Usual    time.Duration     `json:"usual_ns,omitempty"` // The p95 request latency of the slowest node before the trial.
	Why      string            `json:"why,omitempty"`      // The reason why the settings are being reverted.
	Undo     uint64            `json:"undoes,omitempty"`   // The ID of the confirmed trial that is being reverted.
}

// TrialPhase is the step a trial is in.
//
//openapi:schema {"enum": ["canary", "all", "confirm", "back"]}
type TrialPhase string

// Phases of a trial, in their order. TrialBack may follow any of the others.
const (
	TrialCanary  TrialPhase = "canary"  // One standby has the settings and is observed.
	TrialAll     TrialPhase = "all"     // The settings are applied to every node.
	TrialConfirm TrialPhase = "confirm" // All nodes have the settings, and an operator must confirm them.
	TrialBack    TrialPhase = "back"    // Every node reverts to the previous settings.
)

// Kinds of the events of a trial.
const (
	EventTrial     = "trial"            // The trial started.
	EventConfirmed = "trial confirmed"  // The settings were made permanent.
	EventTakenBack = "trial taken back" // The settings were reverted.
)

// TrialRecord is the summary of a trial that the history stores.
//
//openapi:inline
type TrialRecord struct {
	ID   uint64            `json:"id"`
	Set  map[string]string `json:"set"`
	Was  map[string]string `json:"was,omitempty"`
	Undo uint64            `json:"undoes,omitempty"` // The ID of the confirmed trial that was reverted.
}

// record returns the summary of t for the history.
func (t Trial) record() *TrialRecord {
	return &TrialRecord{ID: t.ID, Set: t.Set, Was: t.Was, Undo: t.Undo}
}

// Changes describes the new and the previous value of each setting.
func (t TrialRecord) Changes() string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(t.Set)) {
		out = append(out, fmt.Sprintf("%s %s, was %s", name, quoteSetting(t.Set, name), quoteSetting(t.Was, name)))
	}
	return strings.Join(out, "; ")
}

// Limits and timeouts of a trial.
const (
	maxWatch             = time.Hour        // The maximum of Trial.Watch.
	maxWithin            = 24 * time.Hour   // The maximum of Trial.Within.
	trialStepTimeout     = 2 * time.Minute  // The timeout for steps that normally take seconds.
	trialDisconnectLimit = 30 * time.Second // A node that has not streamed for this long fails the trial.
	trialClosedLimit     = 30 * time.Second // The trial fails if no primary accepts clients for this long.
	maxTrialRestarts     = 3                // The maximum attempts to restart nodes with the previous settings.
)

// requestsWindow is the period that the request statistics in a report cover.
const requestsWindow = 10 * time.Second

// restartGracePeriod is how long the reports can still show errors that a trial's own restarts have caused.
const restartGracePeriod = requestsWindow + requestsWindow/2

// ConfigOf returns the configuration that node id applies: the cluster's configuration plus, on the canary, the trial's
// settings.
func (s State) ConfigOf(id pgcluster.NodeID) pgcluster.Config {
	c := s.Config()
	if t := s.Trial; t != nil && t.Phase == TrialCanary && t.Canary == id {
		c.Settings = mergeSettings(c.Settings, t.Set)
	}
	return c
}

// mergeSettings returns a new map that holds settings, with the values in overrides taking precedence.
func mergeSettings(settings, overrides map[string]string) map[string]string {
	merged := map[string]string{}
	maps.Copy(merged, settings)
	maps.Copy(merged, overrides)
	return merged
}

// rejectionOn describes a trial setting that r's PostgreSQL has rejected, or returns "".
func (t Trial) rejectionOn(r pgcluster.Report) string {
	for _, text := range r.Refused {
		name, _, _ := strings.Cut(text, "=")
		if value, tried := t.Set[name]; tried && strings.HasPrefix(text, name+"="+value+": ") {
			return fmt.Sprintf("PostgreSQL on %s rejected %s", r.Node, text)
		}
	}
	return ""
}

// pendingOn returns the settings of the trial that wait for a restart of r's PostgreSQL.
func (t Trial) pendingOn(r pgcluster.Report) []string {
	return slices.DeleteFunc(slices.Clone(r.Pending), func(name string) bool { _, tried := t.Set[name]; return !tried })
}

// String describes the trial's phase for the status.
func (t Trial) String() string {
	switch t.Phase {
	case TrialCanary:
		return fmt.Sprintf("testing the settings on %s", t.Canary)
	case TrialAll:
		return "applying the settings to all nodes"
	case TrialConfirm:
		return fmt.Sprintf("all nodes have the settings, which are reverted at %s unless confirmed", explain.Time(t.Until))
	case TrialBack:
		return "reverting the settings: " + t.Why
	}
	return string(t.Phase)
}
