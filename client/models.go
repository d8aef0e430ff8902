package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/recommend/wire"
)

// Models requests recommendations, and manages models and item rules. Every method is safe to retry.
type Models struct{ Client *Client }

// Models returns the methods for recommendations.
func (c *Client) Models() Models { return Models{c} }

// The kinds of recommendation models, for ModelSettings.Kind.
const (
	ModelALS            = wire.ModelALS            // collaborative filtering by alternating least squares
	ModelBoughtTogether = wire.ModelBoughtTogether // items that are often bought together
	ModelMostPopular    = wire.ModelMostPopular    // the most popular items
)

type (
	// ModelSettings configures the training of a model. Every field has a default.
	ModelSettings = wire.ModelSettings
	// Model is the status of a recommendation model.
	Model = wire.Model
	// ModelVersion is the result of one training.
	ModelVersion = wire.ModelVersion
	// ModelCheck reports how often an item that was held out of the training was among the top ten recommendations.
	ModelCheck = wire.ModelCheck
	// HitShare is a hit rate with its 95 % confidence interval.
	HitShare = wire.HitShare
	// ModelList lists all models, ordered by name.
	ModelList = wire.ModelList
	// ModelChoice selects the version of a model that serves recommendations.
	ModelChoice = wire.ModelChoice
	// ItemRule excludes items from recommendations.
	ItemRule = wire.ItemRule
	// ItemRuleList lists all item rules, ordered by name.
	ItemRuleList = wire.ItemRuleList
	// Recommended is one recommended item.
	Recommended = wire.Recommended
)

func modelPath(name, suffix string) string { return "/v1/models/" + url.PathEscape(name) + suffix }

// List returns the status of all models.
func (m Models) List(ctx context.Context) ([]Model, error) {
	list, err := fetch[ModelList](ctx, m.Client, call{method: http.MethodGet, path: "/v1/models"})
	return list.Models, err
}

// Get returns the status of one model.
func (m Models) Get(ctx context.Context, name string) (Model, error) {
	return fetch[Model](ctx, m.Client, call{method: http.MethodGet, path: modelPath(name, "")})
}

// Apply creates or updates a model and requests training.
func (m Models) Apply(ctx context.Context, name string, s ModelSettings) (Model, error) {
	return fetch[Model](ctx, m.Client, call{method: http.MethodPut, path: modelPath(name, ""), in: s, slow: true})
}

// Train requests training of a model and returns without waiting for it.
func (m Models) Train(ctx context.Context, name string) (Model, error) {
	return fetch[Model](ctx, m.Client, call{method: http.MethodPost, path: modelPath(name, "/train"), slow: true})
}

// Serve selects which of a model's two stored versions serves recommendations. Selecting the older version pins it: the
// model is not trained again until training is requested.
func (m Models) Serve(ctx context.Context, name string, version int) (Model, error) {
	return fetch[Model](ctx, m.Client, call{method: http.MethodPost, path: modelPath(name, "/serve"), in: ModelChoice{Version: version}, slow: true})
}

// Remove deletes a model and its versions.
func (m Models) Remove(ctx context.Context, name string) error {
	return m.Client.do(ctx, call{method: http.MethodDelete, path: modelPath(name, ""), slow: true}, nil)
}

// Rules returns all item rules.
func (m Models) Rules(ctx context.Context) ([]ItemRule, error) {
	list, err := fetch[ItemRuleList](ctx, m.Client, call{method: http.MethodGet, path: "/v1/item-rules", slow: true})
	return list.Rules, err
}

// SetRule creates an item rule, or replaces the rule with the same name. The rule takes effect without training.
func (m Models) SetRule(ctx context.Context, r ItemRule) error {
	return m.Client.do(ctx, call{method: http.MethodPut, path: "/v1/item-rules/" + url.PathEscape(r.Name), in: r, slow: true}, nil)
}

// RemoveRule deletes an item rule, so that its items can be recommended again.
func (m Models) RemoveRule(ctx context.Context, name string) error {
	return m.Client.do(ctx, call{method: http.MethodDelete, path: "/v1/item-rules/" + url.PathEscape(name), slow: true}, nil)
}
