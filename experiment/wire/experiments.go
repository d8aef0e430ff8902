package wire

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// LayerDefinition describes a new layer.
//
//openapi:closed
type LayerDefinition struct {
	Key      string `json:"key" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`
	UnitType string `json:"unit_type" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`
	// The domain whose units the layer divides. The default is the root domain, everyone.
	Domain string `json:"domain,omitempty" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`
}

// Layer divides the units of one type into slots. The experiments of a layer are mutually exclusive.
type Layer struct {
	Key       string    `json:"key"`
	UnitType  string    `json:"unit_type"`
	Domain    string    `json:"domain,omitempty"` // The domain whose units the layer divides. The default is the root domain, everyone.
	CreatedAt time.Time `json:"created_at"`
}

// Layers is a list of layers.
type Layers struct {
	Layers []Layer `json:"layers"`
}

// Run is one randomization of an experiment.
type Run struct {
	No        int        `json:"no"`
	StartedAt time.Time  `json:"started_at"`
	StoppedAt *time.Time `json:"stopped_at,omitempty"` // Absent until the run stops.

	Method experiment.RunMethod `json:"method,omitzero"` // Absent for a run that release 0.5 or an earlier release started.
}

// Experiment is the definition of an experiment together with its current state.
type Experiment struct {
	experiment.Definition
	State       experiment.State   `json:"state"`
	SwitchedOff bool               `json:"switched_off,omitempty"` // The kill switch is active, so no unit gets a treatment.
	Outcome     experiment.Outcome `json:"outcome,omitzero"`       // Only set for a stopped experiment.

	Version   int64     `json:"version"`
	Run       *Run      `json:"run,omitempty"` // Absent until the experiment first starts.
	CreatedAt time.Time `json:"created_at"`
	UpdatedAt time.Time `json:"updated_at"`
	Warnings  []string  `json:"warnings,omitempty"` // Possible mistakes in the change that the request made.

	Changes []experiment.Change `json:"changes,omitempty"` // In a dry run, the changes that the request would make.
	Units   *int64              `json:"units,omitempty"`   // In a dry run, the number of enrolled units. Absent if counting took too long.

	// The groups of units outside the tested audience that get the treatment. Set in the response to a stop that ships to
	// everyone, and to its dry run.
	NewlyIncluded []string `json:"newly_included,omitempty"`

	Impact *experiment.Impact `json:"impact,omitempty"` // How the request changes the values of flags. Absent if no value changes.
}

// Experiments is a list of experiments.
type Experiments struct {
	Experiments []Experiment `json:"experiments"`
}

// Version is one version of an experiment.
type Version struct {
	Version int64            `json:"version"`
	State   experiment.State `json:"state"`
	Run     int              `json:"run,omitempty"` // Absent for a draft.
	At      time.Time        `json:"at"`
	// The name and roles of the token that made the change, or the client's address.
	Author       string              `json:"author,omitempty"`
	Reason       string              `json:"reason,omitempty"`
	AcceptedBias bool                `json:"accepted_bias,omitempty"` // The change was forced with accept_bias.
	Changes      []experiment.Change `json:"changes,omitempty"`       // The differences from the previous version.
	// The periods that began during this version, in which the kill switch of one of the experiment's flags was active.
	FlagKillSwitches []experiment.KillSwitchPeriod `json:"flag_kill_switches,omitempty"`
	// Absent in a list. To revert to this version, send the definition back unchanged.
	Definition *experiment.Definition `json:"definition,omitempty"`
}

// Versions lists the versions of an experiment. The newest version is first.
type Versions struct {
	Versions []Version `json:"versions"`
}

// ResultLinkRequest describes a new share link.
//
//openapi:closed
type ResultLinkRequest struct {
	Run       int       `json:"run,omitempty"`       // The default is the latest run.
	For       string    `json:"for,omitempty"`       // A note about the recipient.
	ExpiresAt time.Time `json:"expires_at,omitzero"` // At most 90 days from now. The default is 7 days from now.
}

// ResultLinks is a list of share links.
//
//openapi:inline
type ResultLinks struct {
	Links []experiment.Link `json:"links"`
}

// LinkSecret identifies a share link. The secret is sent in a body so that it appears in no log.
//
//openapi:inline
//openapi:closed
type LinkSecret struct {
	Secret string `json:"secret"`
}

// Leases is a list of SDK leases.
//
//openapi:inline
//openapi:closed
type Leases struct {
	Leases []experiment.Lease `json:"leases"`
}
