package recommend

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/recommend/wire"
)

// The limits of model settings. Every node holds all models in memory.
const (
	MaxModels  = 20
	maxFactors = 64
	maxDays    = 36_500
	maxTypes   = 16 // event types that have a weight
	maxWeight  = 100

	never = "never" // the value of ModelSettings.Every that turns off scheduled training
)

// NotFoundError is returned for an unknown model. Others lists the models that exist.
type NotFoundError struct {
	Name   string
	Others []string
}

func (e *NotFoundError) Error() string {
	if len(e.Others) == 0 {
		return fmt.Sprintf("the model %q does not exist, and no models are defined: create it with xpd model set %s", e.Name, e.Name)
	}
	return fmt.Sprintf("the model %q does not exist; the models are: %s", e.Name, strings.Join(e.Others, ", "))
}

func invalid(field, format string, args ...any) error {
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
}

// CheckName returns an *experiment.InvalidError unless name is valid for a model, a rule or an event type.
func CheckName(field, name string) error {
	if _, err := experiment.ParseUnit(name, "any"); err != nil {
		return invalid(field, "%q must consist of 1 to 64 characters from a-z, 0-9, _ and -", name)
	}
	return nil
}

// Complete fills in the defaults of a model's settings and validates the result. Its error is an
// *experiment.InvalidError.
func Complete(name string, s wire.ModelSettings) (wire.ModelSettings, error) {
	s.Kind, s.Days, s.Every = cmp.Or(s.Kind, name), cmp.Or(s.Days, 90), cmp.Or(s.Every, "6h")
	if s.Kind == wire.ModelALS {
		s.Factors = cmp.Or(s.Factors, 32)
	}
	if len(s.Weights) == 0 {
		s.Weights = map[string]float64{wire.EventViewed: 1, wire.EventBasket: 2, wire.EventBought: 4}
	}
	if len(s.From) == 0 {
		s.From = slices.Collect(maps.Keys(s.Weights))
		if s.Kind != wire.ModelALS && s.Weights[wire.EventBought] > 0 {
			s.From = []string{wire.EventBought}
		}
	}
	s.From = slices.Compact(slices.Sorted(slices.Values(s.From)))
	return s, cmp.Or(CheckName("name", name), checkNumbers(s), checkEvents(s))
}

// checkNumbers validates the kind, the training interval and the numeric settings.
func checkNumbers(s wire.ModelSettings) error {
	kinds := []string{wire.ModelALS, wire.ModelBoughtTogether, wire.ModelMostPopular}
	every, err := time.ParseDuration(s.Every)
	switch {
	case !slices.Contains(kinds, s.Kind):
		return invalid("kind", "must be one of %s", strings.Join(kinds, ", "))
	case s.Days < 1 || s.Days > maxDays:
		return invalid("days", "must be 1 to %d", maxDays)
	case s.AgainDays < 0 || s.AgainDays > maxDays:
		return invalid("again_days", "must be 1 to %d", maxDays)
	case s.Every != never && (err != nil || every < time.Minute):
		return invalid("every", "must be a duration of at least 1m in minutes or hours, such as 30m or 24h, or %s", never)
	case s.Kind != wire.ModelALS && (s.Factors != 0 || s.Regularization != 0):
		return invalid("kind", "must be %s if factors or regularization is set", wire.ModelALS)
	case s.Factors < 0 || s.Factors > maxFactors:
		return invalid("factors", "must be 1 to %d", maxFactors)
	case s.Regularization != 0 && !(s.Regularization >= 0.01 && s.Regularization <= 1e6):
		return invalid("regularization", "must be 0.01 to 1000000")
	}
	return nil
}

// checkEvents validates the weights of the event types, and the event types to train on (From).
func checkEvents(s wire.ModelSettings) error {
	if len(s.Weights) > maxTypes {
		return invalid("weights", "must have at most %d event types", maxTypes)
	}
	for _, eventType := range slices.Sorted(maps.Keys(s.Weights)) {
		if err := CheckName("weights", eventType); err != nil {
			return err
		}
		switch weight := s.Weights[eventType]; {
		case eventType == wire.EventRecommended || eventType == wire.EventReturned:
			return invalid("weights", "must not include %s, because that event type does not signal interest in an item", eventType)
		case !(weight >= 0.01 && weight <= maxWeight):
			return invalid("weights."+eventType, "must be 0.01 to %d", maxWeight)
		}
	}
	for _, eventType := range s.From {
		if s.Weights[eventType] == 0 {
			return invalid("from", "includes %q, which has no weight: add that event type to weights", eventType)
		}
	}
	return nil
}
