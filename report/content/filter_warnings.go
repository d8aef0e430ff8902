package content

import (
	"fmt"
	"slices"
)

// DoubtfulCondition says that a condition in a metric's filter does not fit the events, although the filter may match some events.
//
//openapi:inline
type DoubtfulCondition struct {
	Metric   string `json:"metric"`
	Event    string `json:"event"`
	Property string `json:"property"`
	Problem  string `json:"problem"`           // One of unknown_property, not_a_number, not_a_boolean, similar_value, several_currencies and uneven_property.
	Example  string `json:"example,omitempty"` // A value that the condition misses.
}

// The values of DoubtfulCondition.Problem.
const (
	UnknownProperty = "unknown_property"
	NotANumber      = "not_a_number"
	NotABoolean     = "not_a_boolean"
	SimilarValue    = "similar_value"

	SeveralCurrencies = "several_currencies"
	UnevenProperty    = "uneven_property"
)

func (c DoubtfulCondition) warning() string {
	if c.Problem == UnknownProperty {
		return fmt.Sprintf("The filter of %s tests the property %s, which no %s event of the exposed units has. Check the spelling of the name.", c.Metric, c.Property, c.Event)
	}
	if c.Problem == SeveralCurrencies {
		return fmt.Sprintf("The filter of %s compares %s with one number in several currencies, although the number is another amount of money in each. "+
			"Add a condition on currency.", c.Metric, c.Property)
	}
	if c.Problem == UnevenProperty {
		return fmt.Sprintf("The metric %s reads the property %s, which the %s events of one treatment lack more often. Such events do not count, which can "+
			"look like an effect. Check whether a treatment omits or renames the property.", c.Metric, c.Property, c.Event)
	}
	consequence := map[string]string{
		NotANumber:   "That is not a number, so the comparison treats the property as missing.",
		NotABoolean:  "That is neither true nor false, so the condition treats the property as missing. Compare the property with the value instead.",
		SimilarValue: "The filter has another spelling of that value, which does not match. To match both, list both spellings with in.",
	}[c.Problem]
	return fmt.Sprintf("The filter of %s tests the property %s, which is %.80q in some %s events. %s", c.Metric, c.Property, c.Example, c.Event, consequence)
}

// doubtfulConditionWarnings omits the metrics whose filter matches nothing, because these metrics have a more detailed warning.
func (r Report) doubtfulConditionWarnings() (warnings []string) {
	for _, c := range r.DoubtfulConditions {
		if !slices.ContainsFunc(r.Metrics, func(m Metric) bool { return m.Metric == c.Metric && m.UnmatchedFilter != "" }) {
			warnings = append(warnings, c.warning())
		}
	}
	return warnings
}
