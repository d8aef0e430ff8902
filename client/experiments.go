package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

type (
	// Definition is the configuration of an experiment, without its state.
	Definition = experiment.Definition
	// Slots is a half-open range of a layer's 10,000 traffic slots.
	Slots = experiment.SlotRange
	// Arm is the definition of one treatment (variant) of an experiment.
	Arm = experiment.Treatment
	// Metric defines a number that reports compute for each unit.
	Metric = experiment.Metric
)

// Layer divides the units of one type. The experiments of a layer are mutually exclusive.
type Layer = wire.Layer

// Run is one randomization of an experiment.
type Run = wire.Run

// Experiment is a definition together with its current state.
type Experiment = wire.Experiment

// CreateLayer creates a layer. If the layer already exists with the same unit type, CreateLayer returns it unchanged.
func (c *Client) CreateLayer(ctx context.Context, key, unitType string) (Layer, error) {
	in := wire.LayerDefinition{Key: key, UnitType: unitType}
	return fetch[Layer](ctx, c, call{method: http.MethodPost, path: "/v1/layers", in: in})
}

// Layer returns one layer.
func (c *Client) Layer(ctx context.Context, key string) (Layer, error) {
	return fetch[Layer](ctx, c, call{method: http.MethodGet, path: "/v1/layers/" + url.PathEscape(key)})
}

// Layers returns all layers.
func (c *Client) Layers(ctx context.Context) ([]Layer, error) {
	var out wire.Layers
	err := c.do(ctx, call{method: http.MethodGet, path: "/v1/layers"}, &out)
	return out.Layers, err
}

// CreateExperiment creates an experiment as a draft. If the experiment already exists with the same definition,
// CreateExperiment returns it unchanged. Without d.Layer, the experiment gets a layer of its own, and all of its slots if d.Slots is nil.
// A node of release 0.5 or earlier requires d.Layer.
//
// Every change to an experiment can carry a reason or be a dry run. See experiment.WithNote.
func (c *Client) CreateExperiment(ctx context.Context, d Definition) (Experiment, error) {
	return fetch[Experiment](ctx, c, call{method: http.MethodPost, path: pathWithNote(ctx, "/v1/experiments"), in: d})
}

// Experiment returns one experiment.
func (c *Client) Experiment(ctx context.Context, key string) (Experiment, error) {
	return fetch[Experiment](ctx, c, call{method: http.MethodGet, path: experimentPath(key)})
}

// Experiments returns the experiments in the given state, or all experiments if state is empty.
func (c *Client) Experiments(ctx context.Context, state experiment.State) ([]Experiment, error) {
	path := "/v1/experiments"
	if state != "" {
		path += "?state=" + url.QueryEscape(string(state))
	}
	var out wire.Experiments
	err := c.do(ctx, call{method: http.MethodGet, path: path}, &out)
	return out.Experiments, err
}

// ReviseExperiment replaces the definition of the experiment d.Key with d. It returns a *Problem of type
// ProblemStaleETag if version is no longer the current version.
func (c *Client) ReviseExperiment(ctx context.Context, d Definition, version int64) (Experiment, error) {
	return fetch[Experiment](ctx, c, call{
		method: http.MethodPut, path: pathWithNote(ctx, experimentPath(d.Key)), ifMatch: etag(version), in: d,
	})
}

// Step is a state transition of an experiment.
type Step string

// The steps that MoveExperiment accepts. Repeating a step leaves the experiment unchanged.
const (
	Start   Step = "start"   // starts a draft
	Pause   Step = "pause"   // stops enrolling new units; enrolled units keep their treatments
	Resume  Step = "resume"  // ends a pause
	Stop    Step = "stop"    // ends the experiment; see also StopExperiment
	Archive Step = "archive" // archives the experiment; its results stay available

	SwitchOff Step = "switch-off" // the kill switch: takes all treatments away until SwitchOn
	SwitchOn  Step = "switch-on"  // releases the kill switch
	NewRun    Step = "new-run"    // starts a new run, which assigns all units again; requires a nonzero version
)

// MoveExperiment applies a state transition, such as Start or Pause, if the experiment still has the given version.
// Version 0 matches any version.
func (c *Client) MoveExperiment(ctx context.Context, key string, s Step, version int64) (Experiment, error) {
	q := call{method: http.MethodPost, path: pathWithNote(ctx, experimentPath(key)+"/"+url.PathEscape(string(s)))}
	if version != 0 {
		q.ifMatch = etag(version)
	}
	return fetch[Experiment](ctx, c, q)
}

// StopExperiment is like MoveExperiment with Stop, and also sets the outcome, which determines the treatment that units
// get afterwards. It can also change the outcome of an experiment that is already stopped.
func (c *Client) StopExperiment(ctx context.Context, key string, o experiment.Outcome, version int64) (Experiment, error) {
	q := call{method: http.MethodPost, path: pathWithNote(ctx, experimentPath(key)+"/stop"), in: o}
	if version != 0 {
		q.ifMatch = etag(version)
	}
	return fetch[Experiment](ctx, c, q)
}

func experimentPath(key string) string { return "/v1/experiments/" + url.PathEscape(key) }

func etag(version int64) string { return `"` + strconv.FormatInt(version, 10) + `"` }

// DeleteExperiment deletes an experiment that never ran, with its versions. If the experiment.Note in ctx is a dry
// run, the node only checks that the experiment can be deleted.
func (c *Client) DeleteExperiment(ctx context.Context, key string) error {
	return c.do(ctx, call{method: http.MethodDelete, path: pathWithNote(ctx, experimentPath(key))}, nil)
}
