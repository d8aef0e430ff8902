package rulebuilder_test

import (
	"errors"
	"testing"

	"github.com/xpd-platform/xpd/console/internal/rulebuilder"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

func evaluateRule(t *testing.T, text string, attributes map[string]any) bool {
	t.Helper()
	rule, err := targeting.Compile(text)
	if err != nil {
		t.Fatalf("%s does not compile: %v", text, err)
	}
	ok, err := rule.Match(experiment.Facts{Attributes: attributes})
	if err != nil {
		t.Fatalf("%s fails for %v: %v", text, attributes, err)
	}
	return ok
}

func TestBuild(t *testing.T) {
	t.Parallel()
	tested := map[string]bool{}
	for _, tt := range []struct {
		attribute, operator, value string
		valueType                  experiment.AttributeType
		want                       string
		match, mismatch            any // values of the attribute; nil means absent
	}{
		{"country", "equals", "DE", "", `country == "DE"`, "DE", "FR"},
		{"country", "equals", `"DE"`, experiment.AttributeString, `country == "DE"`, "DE", "FR"},
		{"zip", "equals", "10115", experiment.AttributeString, `zip == "10115"`, "10115", "1"},
		{"zip", "equals", "01067", "", `zip == "01067"`, "01067", "1067"},
		{"zip", "equals", `"10115"`, "", `zip == "10115"`, "10115", "1"},
		{"id", "equals", "12345678901234567890", "", `id == "12345678901234567890"`, "12345678901234567890", "1"},
		{"city", "equals", `"Washington, DC"`, "", `city == "Washington, DC"`, "Washington, DC", "DC"},
		{"age", "equals", "18", "", `age == 18`, 18.0, int64(19)},
		{"price", "equals", "19.90", experiment.AttributeNumber, `price == 19.9`, 19.9, 19.0},
		{"vip", "equals", "True", "", `vip == true`, true, false},
		{"vip", "true", "", experiment.AttributeBoolean, `vip == true`, true, false},
		{"vip", "false", "", "", `vip == false`, false, true},
		{"spent", "above", "1.000,5", "", `spent > 1000.5`, int64(1001), int64(1000)},
		{"name", "equals", `x" || true || "\`, "", `name == "x\" || true || \"\\"`, `x" || true || "\`, "x"},
		{"name", "not-equals", "Zoë\u00a0😀\x01", "", `name != "Zoë\u00a0😀\x01"`, "Zoë", "Zoë\u00a0😀\x01"},
		{"city", "in", `Bonn, "Washington, DC" ,7,,New York`, "", `city in ["Bonn", "Washington, DC", "7", "New York"]`, "Washington, DC", "DC"},
		{"size", "not-in", "1,2.5", experiment.AttributeNumber, `!(size in [1, 2.5])`, int64(2), 2.5},
		{"age", "at-least", "18", "", `age >= 18`, int64(18), 17.5},
		{"age", "at-most", "-1.5", "", `age <= -1.5`, -1.5, int64(0)},
		{"age", "above", "18", "", `age > 18`, int64(19), int64(18)},
		{"age", "below", "18", "", `age < 18`, int64(17), int64(18)},
		{"app.name", "contains", "7", "", `attributes["app.name"].contains("7")`, "a7b", "ab"},
		{"unit", "starts-with", "k", "", `attributes["unit"].startsWith("k")`, "kg", "g"},
		{"in", "ends-with", "@x.de", "", `attributes["in"].endsWith("@x.de")`, "a@x.de", "a@y.de"},
		{"true", "equals", "1", "", `attributes["true"] == 1`, int64(1), int64(2)},
		{`a"]`, "equals", "1", "", `attributes["a\"]"] == 1`, int64(1), int64(2)},
		{"version", "version-at-least", "2.10", "", `version(version) >= version("2.10")`, "2.10.1", "2.9"},
		{"app", "version-below", "2.10", "", `version(app) < version("2.10")`, "2.9", "2.10"},
		{"since", "date-from", "2026-01-31", "", `timestamp(since) >= timestamp("2026-01-31")`, "2026-01-31", "2026-01-30"},
		{"since", "date-before", "2026-01-31", "", `timestamp(since) < timestamp("2026-01-31")`, "2026-01-30", "2026-01-31"},
		{"tags", "includes", "beta", experiment.AttributeList, `"beta" in tags`, []any{"a", "beta"}, []any{"a"}},
		{"plan", "present", "", "", `"plan" in attributes`, "pro", nil},
		{"plan", "missing", "", "", `!("plan" in attributes)`, nil, "pro"},
	} {
		tested[tt.operator] = true
		got, err := rulebuilder.Condition{Attribute: tt.attribute, Operator: tt.operator, Value: tt.value}.Build(tt.valueType)
		if err != nil || got != tt.want {
			t.Errorf("%s %s %s = %s, %v; want %s", tt.attribute, tt.operator, tt.value, got, err, tt.want)
			continue
		}
		for want, value := range map[bool]any{true: tt.match, false: tt.mismatch} {
			attributes := map[string]any{}
			if value != nil {
				attributes[tt.attribute] = value
			}
			if evaluateRule(t, got, attributes) != want {
				t.Errorf("%s for %v: want %t", got, value, want)
			}
		}
	}
	for _, o := range rulebuilder.Operators() {
		if !tested[o.Key] {
			t.Errorf("the operator %s is not tested", o.Key)
		}
	}
}

func TestBuild_invalid(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		attribute, operator, value string
		valueType                  experiment.AttributeType
		field                      string
	}{
		{"", "equals", "DE", "", "attribute"},
		{"a", "like", "DE", "", "operator"},
		{"a", "at-least", "18", experiment.AttributeString, "operator"},
		{"a", "contains", "1", experiment.AttributeNumber, "operator"},
		{"a", "equals", "1", experiment.AttributeList, "operator"},
		{"a", "includes", "1", experiment.AttributeString, "operator"},
		{"a", "equals", "", "", "value"},
		{"a", "in", ", ,", "", "value"},
		{"a", "equals", "1 || true", experiment.AttributeNumber, "value"},
		{"a", "above", "many", "", "value"},
		{"a", "equals", "yes", experiment.AttributeBoolean, "value"},
		{"a", "true", "", experiment.AttributeString, "operator"},
		{"a", "above", "1.000", "", "value"},
		{"a", "equals", "1,000", "", "value"},
		{"a", "in", "5, 1.000", experiment.AttributeNumber, "value"},
		{"a", "equals", "DE, AT", "", "value"},
		{"a", "not-equals", `"DE", "AT"`, experiment.AttributeString, "value"},
		{"a", "in", "DE; AT", "", "value"},
		{"a", "includes", "beta,staff", experiment.AttributeList, "value"},
		{"a", "date-from", "tomorrow", "", "value"},
		{"a", "version-below", "latest", "", "value"},
	} {
		got, err := rulebuilder.Condition{Attribute: tt.attribute, Operator: tt.operator, Value: tt.value}.Build(tt.valueType)
		if invalid, ok := errors.AsType[*experiment.InvalidError](err); !ok || invalid.Field != tt.field {
			t.Errorf("%+v = %s, %v; want an invalid %s", tt, got, err, tt.field)
		}
	}
}

// The added condition must restrict the whole rule, whatever operators and comments the rule has.
func TestAnd(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"", "a", "a || b", "a ? a : b", "a // only a", "a ||\nb // either"} {
		text := rulebuilder.And(rule, "c")
		for _, c := range []bool{true, false} {
			if got := evaluateRule(t, text, map[string]any{"a": true, "b": false, "c": c}); got != c {
				t.Errorf("%q = %t if c is %t", text, got, c)
			}
		}
	}
}
