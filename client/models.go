package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Models are what recommends, and the rules of what they leave out. Each call may be repeated.
type Models struct{ Client *Client }

// Kinds of models.
const (
	ModelALS            = "als" // alternating least squares
	ModelBoughtTogether = "bought_together"
	ModelMostPopular    = "most_popular"
)

// ModelSettings say how a model is trained. What is zero has a default.
type ModelSettings struct {
	Kind  string `json:"kind,omitempty"`  // default: the model's name
	Days  int    `json:"days,omitempty"`  // of events that it learns from: 90
	Every string `json:"every,omitempty"` // it is trained: 6h; or never

	// Weights say by the type of an event how much it tells of a unit's taste: viewed 1, basket 2, bought 4.
	Weights map[string]float64 `json:"weights,omitempty"`
	// From are those of them that it learns from: all for ModelALS, else bought.
	From []string `json:"from,omitempty"`

	AgainDays    int  `json:"again_days,omitempty"`    // after which what was bought may be recommended again: never
	SkipUnsigned bool `json:"skip_unsigned,omitempty"` // leave out the events of unsigned pages

	Factors        int     `json:"factors,omitempty"`        // of ModelALS: 32
	Regularization float64 `json:"regularization,omitempty"` // of ModelALS: each training looks for the best
}

// Model is how one stands.
type Model struct {
	Name     string        `json:"name"`
	Settings ModelSettings `json:"settings"` // of the next training
	State    string        `json:"state"`    // untrained, training, serving, held or failing

	Serving *ModelVersion `json:"serving,omitempty"`
	Other   *ModelVersion `json:"other,omitempty"` // the one that served before

	Progress     string    `json:"progress,omitempty"` // of the training that is under way
	Error        string    `json:"error,omitempty"`    // of the last one
	NextTraining time.Time `json:"next_training,omitzero"`

	// Asked counts the trainings that people have asked for; those up to Answered are over.
	Asked    int64 `json:"asked"`
	Answered int64 `json:"answered"`
}

// ModelVersion is what one training has made.
type ModelVersion struct {
	Version   int       `json:"version"`
	Kind      string    `json:"kind"`
	TrainedAt time.Time `json:"trained_at"`
	Seconds   float64   `json:"seconds"`
	People    int       `json:"people"`
	Items     int       `json:"items"`
	Factors   int       `json:"factors,omitempty"`

	Regularization float64 `json:"regularization,omitempty"`

	Check   *ModelCheck `json:"check,omitempty"`   // nil: there were too few people
	Remarks []string    `json:"remarks,omitempty"` // on what was left out
}

// ModelCheck says how often an item that was hidden from the training was among ten recommended ones.
type ModelCheck struct {
	People  int      `json:"people"` // of each of whom one was hidden
	Found   HitShare `json:"found"`
	Popular HitShare `json:"popular"` // among the ten most popular ones
	Lead    HitShare `json:"lead"`    // the first less the second
}

// HitShare is a share with its interval of 95 %.
type HitShare struct {
	Share float64 `json:"share"`
	Low   float64 `json:"low"`
	High  float64 `json:"high"`
}

// ModelList has all, by their names.
type ModelList struct {
	Models []Model `json:"models"`
}

// ModelChoice names the version that is to serve.
type ModelChoice struct {
	Version int `json:"version"`
}

// ItemRule keeps items from being recommended.
type ItemRule struct {
	Name     string   `json:"name,omitempty"`
	Items    []string `json:"items,omitempty"`
	Prefixes []string `json:"prefixes,omitempty"` // and all that begin so
	Only     bool     `json:"only,omitempty"`     // all others are left out instead
	Models   []string `json:"models,omitempty"`   // for which it holds; none: all
}

// ItemRuleList has all, by their names.
type ItemRuleList struct {
	Rules []ItemRule `json:"rules"`
}

func modelPath(name, more string) string { return "/v1/models/" + url.PathEscape(name) + more }

// List changes nothing.
func (m Models) List(ctx context.Context) ([]Model, error) {
	all, err := fetch[ModelList](ctx, m.Client, call{method: http.MethodGet, path: "/v1/models"})
	return all.Models, err
}

// Get changes nothing.
func (m Models) Get(ctx context.Context, name string) (Model, error) {
	return fetch[Model](ctx, m.Client, call{method: http.MethodGet, path: modelPath(name, "")})
}

// Apply makes or changes one, and then asks for a training.
func (m Models) Apply(ctx context.Context, name string, s ModelSettings) (Model, error) {
	return fetch[Model](ctx, m.Client, call{method: http.MethodPut, path: modelPath(name, ""), in: s, slow: true})
}

// Train asks for a training, and does not wait for it.
func (m Models) Train(ctx context.Context, name string) (Model, error) {
	return fetch[Model](ctx, m.Client, call{method: http.MethodPost, path: modelPath(name, "/train"), slow: true})
}

// Serve lets one of its two versions answer. The older one is held: nothing is trained until somebody asks.
func (m Models) Serve(ctx context.Context, name string, version int) (Model, error) {
	return fetch[Model](ctx, m.Client, call{method: http.MethodPost, path: modelPath(name, "/serve"), in: ModelChoice{version}, slow: true})
}

// Remove forgets one with its versions.
func (m Models) Remove(ctx context.Context, name string) error {
	return m.Client.do(ctx, call{method: http.MethodDelete, path: modelPath(name, ""), slow: true}, nil)
}

// Rules changes nothing.
func (m Models) Rules(ctx context.Context) ([]ItemRule, error) {
	all, err := fetch[ItemRuleList](ctx, m.Client, call{method: http.MethodGet, path: "/v1/item-rules", slow: true})
	return all.Rules, err
}

// SetRule makes one, or replaces that of its name. It needs no training.
func (m Models) SetRule(ctx context.Context, r ItemRule) error {
	return m.Client.do(ctx, call{method: http.MethodPut, path: "/v1/item-rules/" + url.PathEscape(r.Name), in: r, slow: true}, nil)
}

// RemoveRule lets its items be recommended again.
func (m Models) RemoveRule(ctx context.Context, name string) error {
	return m.Client.do(ctx, call{method: http.MethodDelete, path: "/v1/item-rules/" + url.PathEscape(name), slow: true}, nil)
}
