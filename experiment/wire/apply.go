package wire

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// DefinitionSet has the objects that definition files declare.
type DefinitionSet struct {
	Domains     []experiment.Domain         `json:"domains,omitempty"`
	Segments    []experiment.Segment        `json:"segments,omitempty"`
	Layers      []LayerDefinition           `json:"layers,omitempty"`
	Metrics     []experiment.SharedMetric   `json:"metrics,omitempty"`
	Flags       []experiment.FlagDefinition `json:"flags,omitempty"`
	Experiments []DeclaredExperiment        `json:"experiments,omitempty"`
}

// DeclaredExperiment is a definition with the state that the experiment should have.
//
//openapi:schema {"required": ["key"]}
type DeclaredExperiment struct {
	experiment.Definition

	State experiment.State `json:"state,omitempty"` // If absent, the state stays unchanged.
}

// ApplyOptions say how a set of definitions is applied.
type ApplyOptions struct {
	// The objects that xpd export has written, such as "flag new_search". They are merged with the changes made in this cluster.
	Exported []string `json:"exported,omitempty"`
	Merge    bool     `json:"merge,omitempty"` // Merge the other objects too, instead of replacing the cluster's definitions.
	// The side that wins where both sides have changed the same part. It implies merge. If absent, a conflict refuses the set.
	Prefer string `json:"prefer,omitempty" jsonschema:"enum=file,enum=cluster"`
	Expect string `json:"expect,omitempty"` // The digest of a dry run. The set is refused if it would now have another effect.
	ID     string `json:"id,omitempty"`     // A UUID. For a day, a request with the same ID returns the first result and changes nothing.
}

// IsMerged reports whether an object is merged with the cluster's changes.
func (o ApplyOptions) IsMerged(object string) bool {
	return o.Merge || o.Prefer != "" || slices.Contains(o.Exported, object)
}

// ApplyRequest asks for a set of definitions to be applied as one change.
type ApplyRequest struct {
	DefinitionSet
	ApplyOptions
}

// Outcomes of an ApplyStep.
const (
	StepApplied  = "applied"
	StepWaiting  = "waiting"  // the step is stored as a proposal or a change request
	StepDeferred = "deferred" // the step is not taken, because it depends on a step that is waiting
)

// MergeAdvice ends the warning of a step that replaces a change of the cluster, unless the object was merged.
const MergeAdvice = "; to keep such changes, add --merge"

// ApplyStep is the change of one object.
type ApplyStep struct {
	What     string            `json:"what"`              // Describes the step, such as "change experiment button".
	Changes  []string          `json:"changes,omitempty"` // One line for each field that is added (+), changed (~) or removed (-).
	Warnings []string          `json:"warnings,omitempty"`
	Impact   experiment.Impact `json:"impact,omitzero"` // The effect on feature flags, after the earlier steps.
	// A waiting step needs approval, and a deferred step depends on a waiting step. Neither has an effect yet.
	Outcome string `json:"outcome,omitempty" jsonschema:"enum=applied,enum=waiting,enum=deferred"`
}

// ApplyResult is the effect of a set of definitions.
type ApplyResult struct {
	Steps     []ApplyStep       `json:"steps"`
	Impact    experiment.Impact `json:"impact,omitzero"`     // The effect of all applied steps together.
	Kept      []Divergence      `json:"kept,omitempty"`      // The cluster's changes that stay although the files differ.
	Conflicts []Divergence      `json:"conflicts,omitempty"` // Only in a dry run, which then has no steps.
	Digest    string            `json:"digest"`              // Identifies this effect, for the field expect.
}

// Divergence is a part of a definition that has changed in the cluster, and differs from the file.
type Divergence struct {
	Object  string    `json:"object"`         // Such as "flag new_search".
	Part    string    `json:"part,omitempty"` // Such as "rule 2". Absent for the whole definition.
	Cluster string    `json:"cluster"`        // Describes the cluster's value.
	File    string    `json:"file"`           // Describes the file's value.
	Author  string    `json:"author,omitempty"`
	Reason  string    `json:"reason,omitempty"`
	At      time.Time `json:"at,omitzero"` // The time of the cluster's change. Absent if the cluster has no record.
}

// Describe returns the divergence in one line, without its object.
func (d Divergence) Describe() string {
	change := "changed here"
	if d.At.IsZero() {
		change = "differs here"
	}
	if d.Author != "" {
		change += " by " + experiment.AuthorName(d.Author)
	}
	if !d.At.IsZero() {
		change += " at " + d.At.UTC().Format("2006-01-02 15:04 MST")
	}
	if d.Reason != "" {
		change += " (" + d.Reason + ")"
	}
	return strings.TrimPrefix(fmt.Sprintf("%s: %s; cluster: %s; file: %s", d.Part, change, d.Cluster, d.File), ": ")
}
