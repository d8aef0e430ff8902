package console

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/internal/rulebuilder"
	"github.com/xpd-platform/xpd/experiment"
)

// choicesTimeout limits the wait for a form's suggestions.
const choicesTimeout = 2 * time.Second

// addConditionButton is the value of a rule builder's button. The button shows the form again without a preview.
const addConditionButton = "add-condition"

// formChoices holds the received names that a form suggests, and the state of the form's rule builders.
type formChoices struct {
	received experiment.ReceivedNames
	rejected map[string]rulebuilder.Condition // the invalid input of each builder, by the name of its rule's input
}

// loadChoices returns the suggestions for a form. A form works without suggestions, so a failure is only logged.
func (v *visit) loadChoices(ctx context.Context) formChoices {
	ctx, cancel := context.WithTimeout(ctx, choicesTimeout)
	defer cancel()
	received, err := v.api.ReceivedNames(ctx)
	if err != nil {
		v.c.Logger.DebugContext(ctx, "showing a form without the received names", "error", err)
	}
	return formChoices{received: received, rejected: map[string]rulebuilder.Condition{}}
}

// Events returns the event types to suggest.
func (c formChoices) Events() []experiment.ReceivedName { return mostRecentNames(c.received.Events) }

// Attributes returns the attributes to suggest.
func (c formChoices) Attributes() []experiment.ReceivedName {
	return mostRecentNames(c.received.Attributes)
}

// mostRecentNames returns up to maxOptions of the most recently seen names, in alphabetical order.
func mostRecentNames(names []experiment.ReceivedName) []experiment.ReceivedName {
	names = slices.Clone(names)
	slices.SortStableFunc(names, func(a, b experiment.ReceivedName) int { return b.LastSeenAt.Compare(a.LastSeenAt) })
	names = names[:min(len(names), maxOptions)]
	slices.SortFunc(names, func(a, b experiment.ReceivedName) int { return strings.Compare(a.Name, b.Name) })
	return names
}

// attributeType returns the type of a received attribute, or "" if the type is unknown.
func attributeType(received experiment.ReceivedNames, name string) experiment.AttributeType {
	for _, a := range received.Attributes {
		if a.Name == name {
			return a.Type
		}
	}
	return ""
}

// builderInput returns the name of a rule builder's input, such as rules[0].condition.value for the rule rules[0].when.
func builderInput(field, part string) string {
	return field[:strings.LastIndex(field, ".")+1] + "condition." + part
}

// extendRule returns the submitted text of a rule, with the condition from the rule's builder added. Every button of a form
// applies the builder, so that a condition is not lost if the user previews the form without pressing "Add condition". If
// the condition is invalid, extendRule returns the text unchanged and records the problem in errs.
func (c formChoices) extendRule(v *visit, errs *formErrors, ruleField string) string {
	rule := v.posted(ruleField)
	condition := rulebuilder.Condition{
		Attribute: v.posted(builderInput(ruleField, "attribute")),
		Operator:  v.posted(builderInput(ruleField, "operator")),
		Value:     v.posted(builderInput(ruleField, "value")),
	}
	pressed := v.posted("do") == addConditionButton+" "+ruleField
	if !pressed && condition.Attribute == "" && condition.Value == "" {
		return rule
	}
	text, err := condition.Build(attributeType(c.received, condition.Attribute))
	if err != nil {
		field, reason := "value", err.Error()
		if invalid, ok := errors.AsType[*experiment.InvalidError](err); ok {
			field, reason = invalid.Field, invalid.Reason
		}
		errs.Problems[builderInput(ruleField, field)], c.rejected[ruleField] = sentence(reason), condition
		return rule
	}
	if pressed {
		errs.Focus = ruleField
	}
	return rulebuilder.And(rule, text)
}

// pressedAddCondition reports whether the form was submitted with the button of a rule builder.
func (v *visit) pressedAddCondition() bool {
	return strings.HasPrefix(v.posted("do"), addConditionButton+" ")
}

// ruleEditor is the template data for a rule's text field and its builder.
type ruleEditor struct {
	Rule, Attribute, Operator, Value input

	Operators []rulebuilder.Operator
}

// RuleEditor returns the template data for the rule in the given input.
func (c formChoices) RuleEditor(rule input) ruleEditor {
	errs := rule.form
	typed := c.rejected[rule.Name]
	return ruleEditor{
		Rule:      rule,
		Attribute: errs.Input(builderInput(rule.Name, "attribute"), "Attribute", typed.Attribute, "").Suggesting("attribute-names"),
		Operator:  errs.Input(builderInput(rule.Name, "operator"), "Operator", typed.Operator, ""),
		Value:     errs.Input(builderInput(rule.Name, "value"), "Attribute value", typed.Value, ""),
		Operators: rulebuilder.Operators(),
	}
}
