package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

type (
	// Definition is the part of an experiment that experimenters write.
	Definition = experiment.Definition
	// Slots is a half-open range of a layer's slots.
	Slots = experiment.SlotRange
	// Arm is a treatment as its experiment defines it.
	Arm = experiment.Treatment
	// Metric is what a report computes per unit.
	Metric = experiment.Metric
)

// Layer divides the units of one type; experiments of one layer exclude each
// other. Like Run it can be compared by ==, which experiment.Layer cannot.
type Layer struct {
	Key       string    `json:"key"`
	UnitType  string    `json:"unit_type"`
	Domain    string    `json:"domain,omitempty"` // whose units it divides; empty: everyone
	CreatedAt time.Time `json:"created_at"`
}

// Run is one randomisation of an experiment.
type Run struct {
	No        int        `json:"no"`
	StartedAt time.Time  `json:"started_at"`
	StoppedAt *time.Time `json:"stopped_at,omitempty"` // nil while it goes on
}

// Experiment is a definition with its life.
type Experiment struct {
	Definition
	State       experiment.State   `json:"state"`
	SwitchedOff bool               `json:"switched_off,omitempty"` // nobody gets a treatment for now
	Outcome     experiment.Outcome `json:"outcome,omitzero"`       // once it is stopped

	Version   int64     `json:"version"`
	Run       *Run      `json:"run,omitempty"` // nil until it is first started
	CreatedAt time.Time `json:"created_at"`
	UpdatedAt time.Time `json:"updated_at"`
	Warnings  []string  `json:"warnings,omitempty"` // about a change that was just made

	Changes []experiment.Change `json:"changes,omitempty"` // that a dry run would make
	Units   *int64              `json:"units,omitempty"`   // of the run, in a dry run; nil: too many to count
}

// CreateLayer creates a layer. A layer that is there already with the same unit
// type is returned as it is.
func (c *Client) CreateLayer(ctx context.Context, key, unitType string) (Layer, error) {
	in := struct {
		Key      string `json:"key"`
		UnitType string `json:"unit_type"`
	}{key, unitType}
	return fetch[Layer](ctx, c, call{method: http.MethodPost, path: "/v1/layers", in: in})
}

// Layer returns one layer.
func (c *Client) Layer(ctx context.Context, key string) (Layer, error) {
	return fetch[Layer](ctx, c, call{method: http.MethodGet, path: "/v1/layers/" + url.PathEscape(key)})
}

// Layers returns all layers.
func (c *Client) Layers(ctx context.Context) ([]Layer, error) {
	var out struct {
		Layers []Layer `json:"layers"`
	}
	err := c.do(ctx, call{method: http.MethodGet, path: "/v1/layers"}, &out)
	return out.Layers, err
}

// CreateExperiment creates a draft. An experiment that is there already with the
// same definition is returned as it is.
//
// Every change of an experiment can carry its reason or be a dry run: see experiment.WithNote.
func (c *Client) CreateExperiment(ctx context.Context, d Definition) (Experiment, error) {
	return fetch[Experiment](ctx, c, call{method: http.MethodPost, path: noted(ctx, "/v1/experiments"), in: d})
}

// Experiment returns one experiment.
func (c *Client) Experiment(ctx context.Context, key string) (Experiment, error) {
	return fetch[Experiment](ctx, c, call{method: http.MethodGet, path: experimentPath(key)})
}

// Experiments returns all experiments, or those in one state.
func (c *Client) Experiments(ctx context.Context, state experiment.State) ([]Experiment, error) {
	path := "/v1/experiments"
	if state != "" {
		path += "?state=" + url.QueryEscape(string(state))
	}
	var out struct {
		Experiments []Experiment `json:"experiments"`
	}
	err := c.do(ctx, call{method: http.MethodGet, path: path}, &out)
	return out.Experiments, err
}

// ReviseExperiment replaces the definition of version with d. It returns a
// *Problem of type /problems/stale-etag if there is a newer version.
func (c *Client) ReviseExperiment(ctx context.Context, d Definition, version int64) (Experiment, error) {
	return fetch[Experiment](ctx, c, call{
		method: http.MethodPut, path: noted(ctx, experimentPath(d.Key)), ifMatch: etag(version), in: d,
	})
}

// Step is a change of state of an experiment.
type Step string

// Steps. An experiment that took the step already stays as it is.
const (
	Start   Step = "start"
	Pause   Step = "pause"
	Resume  Step = "resume"
	Stop    Step = "stop"
	Archive Step = "archive"

	SwitchOff Step = "switch-off"
	SwitchOn  Step = "switch-on"
	NewRun    Step = "new-run" // needs the version
)

// MoveExperiment takes an experiment one step further, if it still has the given
// version; 0 stands for any.
func (c *Client) MoveExperiment(ctx context.Context, key string, s Step, version int64) (Experiment, error) {
	q := call{method: http.MethodPost, path: noted(ctx, experimentPath(key)+"/"+url.PathEscape(string(s)))}
	if version != 0 {
		q.ifMatch = etag(version)
	}
	return fetch[Experiment](ctx, c, q)
}

// StopExperiment is MoveExperiment with Stop, and says what units get from then on. It also
// changes that of an experiment that was stopped before.
func (c *Client) StopExperiment(ctx context.Context, key string, o experiment.Outcome, version int64) (Experiment, error) {
	q := call{method: http.MethodPost, path: noted(ctx, experimentPath(key)+"/stop"), in: o}
	if version != 0 {
		q.ifMatch = etag(version)
	}
	return fetch[Experiment](ctx, c, q)
}

func experimentPath(key string) string { return "/v1/experiments/" + url.PathEscape(key) }

func etag(version int64) string { return `"` + strconv.FormatInt(version, 10) + `"` }

// DeleteExperiment deletes an experiment that never ran, with its versions.
func DeleteExperiment(ctx context.Context, c *Client, key string) error {
	return c.do(ctx, call{method: http.MethodDelete, path: "/v1/experiments/" + url.PathEscape(key)}, nil)
}
