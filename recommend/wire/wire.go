// Package wire declares the JSON types and constants of the recommendation routes. The server and package client
// share them, so this package imports only the standard library.
package wire

import "time"

// Types of the events that models use. Each event names one item, in the property ItemProperty.
const (
	EventViewed      = "viewed"
	EventBasket      = "basket"
	EventBought      = "bought"
	EventReturned    = "returned"
	EventRecommended = "recommended" // The item was shown. No model is trained on this event.

	ItemProperty = "item"
)

// Kinds of models.
const (
	ModelALS            = "als" // alternating least squares
	ModelBoughtTogether = "bought_together"
	ModelMostPopular    = "most_popular"
)

// ModelSettings configures the training of a model. Every field has a default.
type ModelSettings struct {
	Kind  string `json:"kind,omitempty"`  // One of als, bought_together and most_popular. The default is the model's name.
	Days  int    `json:"days,omitempty"`  // The number of days of events to train on. The default is 90.
	Every string `json:"every,omitempty"` // The interval between trainings, or never. The default is 6h.

	// The weight of each event type. The default is 1 for viewed, 2 for basket and 4 for bought.
	Weights map[string]float64 `json:"weights,omitempty"`
	// The event types to train on. The default is all weighted types for als, and bought for other kinds.
	From []string `json:"from,omitempty"`

	AgainDays    int  `json:"again_days,omitempty"`    // The days after which a bought item may be recommended again. The default is never.
	SkipUnsigned bool `json:"skip_unsigned,omitempty"` // Exclude the events of browser clients without a signed user token.

	Factors        int     `json:"factors,omitempty"`        // The number of latent factors, for als. The default is 32.
	Regularization float64 `json:"regularization,omitempty"` // For als. By default, each training searches for the best value.
}

// Model is the status of a recommendation model.
type Model struct {
	Name     string        `json:"name"`
	Settings ModelSettings `json:"settings"` // The settings of the next training.
	// One of untrained, training, serving, held (rolled back to the older version, which suspends scheduled training) and
	// failing (the last training failed).
	State string `json:"state"`

	Serving *ModelVersion `json:"serving,omitempty"` // The version that serves recommendations.
	Other   *ModelVersion `json:"other,omitempty"`   // The version that served before.

	Progress     string    `json:"progress,omitempty"` // The progress of the current training.
	Error        string    `json:"error,omitempty"`    // The error of the last training.
	NextTraining time.Time `json:"next_training,omitzero"`

	Asked    int64 `json:"asked"`    // The number of trainings that users have requested.
	Answered int64 `json:"answered"` // The number of requested trainings that have finished.
}

// ModelVersion is the result of one training.
type ModelVersion struct {
	Version   int       `json:"version"`
	Kind      string    `json:"kind"`
	TrainedAt time.Time `json:"trained_at"`
	Seconds   float64   `json:"seconds"` // The duration of the training.
	People    int       `json:"people"`  // The number of users in the training data.
	Items     int       `json:"items"`   // The number of items that the model covers.
	Factors   int       `json:"factors,omitempty"`

	Regularization float64 `json:"regularization,omitempty"`

	Check   *ModelCheck `json:"check,omitempty"`   // The offline evaluation. Absent if there were too few users.
	Remarks []string    `json:"remarks,omitempty"` // Notes on the data that was excluded.
}

// ModelCheck reports how often an item that was held out of the training was among the top ten recommendations.
type ModelCheck struct {
	People  int      `json:"people"`  // The number of users for whom one item was held out.
	Found   HitShare `json:"found"`   // The hit rate of the model.
	Popular HitShare `json:"popular"` // The hit rate of the ten most popular items.
	Lead    HitShare `json:"lead"`    // The model's hit rate minus the hit rate of the most popular items.
}

// HitShare is a hit rate with its 95 % confidence interval.
type HitShare struct {
	Share float64 `json:"share"`
	Low   float64 `json:"low"`
	High  float64 `json:"high"`
}

// ModelList lists all models, ordered by name.
type ModelList struct {
	Models []Model `json:"models"`
}

// ModelChoice selects the version that serves recommendations.
type ModelChoice struct {
	Version int `json:"version"`
}

// ItemRule excludes items from recommendations.
type ItemRule struct {
	Name     string   `json:"name,omitempty"`
	Items    []string `json:"items,omitempty" jsonschema:"maxItems=100000"`
	Prefixes []string `json:"prefixes,omitempty" jsonschema:"maxItems=100"` // The rule also matches items that start with one of these prefixes.
	Only     bool     `json:"only,omitempty"`                               // Exclude the items that do not match, instead of those that do.
	Models   []string `json:"models,omitempty"`                             // The models that the rule applies to. The default is all models.
}

// ItemRuleList lists all item rules, ordered by name.
type ItemRuleList struct {
	Rules []ItemRule `json:"rules"`
}

// Recommended is one recommended item.
type Recommended struct {
	Item    string   `json:"item"`
	Popular bool     `json:"popular,omitempty"` // The item is recommended only because it is popular.
	Because []string `json:"because,omitempty"` // The items that led to the recommendation, most influential first. Absent for browser clients.
}
