package rulebuilder_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/console/internal/rulebuilder"
)

// describe returns the description of a rule, with its code in backticks.
func describe(rule string) string {
	var text strings.Builder
	for _, p := range rulebuilder.Describe(rule) {
		if p.IsCode {
			p.Text = "`" + p.Text + "`"
		}
		text.WriteString(p.Text)
	}
	return text.String()
}

func TestDescribe(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]string{
		``:                                   "",
		`country=='DE'`:                      "whose country is “DE”",
		`zip == "7" || zip == 7`:             "whose zip is “7” or whose zip is 7",
		`!(city in ["a, b", "c"])`:           "whose city is none of “a, b”, “c”",
		`vip && !staff`:                      "whose vip is true and whose staff is false",
		`(a || b) && !segment("staff")`:      "(whose a is true or whose b is true) and that are not in the segment staff",
		`a || b && segment("eu")`:            "whose a is true or (whose b is true and that are in the segment eu)",
		`"plan" in attributes`:               "whose plan is present",
		`unit.id in ["ann"]`:                 "whose ID is one of “ann”",
		`attributes["app.name"] != "a && b"`: "whose app.name is not “a && b”",
		`age > 7 && size(tags) > 1`:          "whose age is greater than 7 and that match `size(tags) > 1`",
		`a == b`:                             "that match `a == b`",
		`!(a || b)`:                          "that match `!(a || b)`",
		`!a == false`:                        "that match `!a == false`",
		`name == "a\u00a0b"`:                 "that match `name == \"a\\u00a0b\"`",
		`true`:                               "that match `true`",
		`country = (`:                        "that match `country = (`",
	} {
		if got := describe(rule); got != want {
			t.Errorf("%s is described as %q, want %q", rule, got, want)
		}
	}
}

func TestDescribe_hasWordsForEveryOperator(t *testing.T) {
	t.Parallel()
	for _, o := range rulebuilder.Operators() {
		value := "2"
		if strings.HasPrefix(o.Key, "date-") {
			value = "2026-01-31"
		}
		rule, err := rulebuilder.Condition{Attribute: "x", Operator: o.Key, Value: value}.Build("")
		if got := describe(rule); err != nil || !strings.HasPrefix(got, "whose x "+o.Label) {
			t.Errorf("%s is described as %q, error %v", rule, got, err)
		}
	}
}
