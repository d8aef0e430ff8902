package forms

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/rulebuilder"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

// The buttons of a rule builder show the form again without a preview. Each value continues with the name of the rule's input.
const (
	addConditionButton    = "add-condition "
	removeConditionButton = "remove-condition "
	showFiltersButton     = "show-filters "
)

// builderForm is the input of a rule builder.
type builderForm struct {
	rulebuilder.Condition

	Segment string // the key of a segment, with the prefix ! for the units outside the segment
	Join    string // "and" or "or"
}

// builderInput returns the name of a rule builder's input, such as rules[0].condition.value for the rule rules[0].when. A metric has
// several filters, so their inputs start with the filter's whole name.
func (c Choices) builderInput(field, part string) string {
	if c.isForFilters {
		return field + ".condition." + part
	}
	return field[:strings.LastIndex(field, ".")+1] + "condition." + part
}

// ExtendRule returns the submitted text of a rule, with the changes from the rule's builder. Every button of a form
// applies the builder, so that a condition is not lost if the user previews the form without pressing "Add condition". If
// the condition is invalid, ExtendRule does not add it, and records the problem in errs.
func (c Choices) ExtendRule(v *web.Visit, errs *Errors, ruleField string) string {
	posted := func(part string) string { return v.Posted(c.builderInput(ruleField, part)) }
	typed := builderForm{rulebuilder.Condition{Attribute: posted("attribute"), Operator: posted("operator"), Value: posted("value")}, posted("segment"), posted("join")}
	rule, join := removeCondition(v, errs, ruleField), rulebuilder.And
	if typed.Join == "or" {
		join = rulebuilder.Or
	}
	pressed := v.Posted("do") == addConditionButton+ruleField
	hasTypedCondition := typed.Attribute != "" || typed.Value != ""
	pressedWithoutSegment := pressed && typed.Segment == ""
	if hasTypedCondition || pressedWithoutSegment {
		text, err := typed.Build(AttributeType(c.received, typed.Attribute))
		if err != nil {
			field, reason := "value", err.Error()
			if invalid, ok := errors.AsType[*experiment.InvalidError](err); ok {
				field, reason = invalid.Field, invalid.Reason
			}
			errs.Problems[c.builderInput(ruleField, field)], c.rejected[ruleField] = display.Sentence(reason), typed
			return rule
		}
		rule = join(rule, text)
	}
	if typed.Segment != "" {
		rule = join(rule, rulebuilder.InSegment(typed.Segment))
	}
	if pressed || v.Posted("do") == showFiltersButton+ruleField {
		errs.Focus = ruleField
	}
	return rule
}

// removeCondition returns the submitted text of a rule, without the condition whose Remove button was pressed.
func removeCondition(v *web.Visit, errs *Errors, ruleField string) string {
	rule := v.Posted(ruleField)
	if !strings.HasPrefix(v.Posted("do"), removeConditionButton+ruleField+" ") {
		return rule
	}
	errs.Focus = ruleField
	index, err := strconv.Atoi(strings.TrimPrefix(v.Posted("do"), removeButtonPrefix(ruleField, rule)))
	if err != nil {
		errs.Problems[ruleField] = "No condition was removed, because you have also edited the rule's text. Select Remove again."
		return rule
	}
	return rulebuilder.Parse(rule).Without(index)
}

// removeButtonPrefix returns the value of a Remove button without the condition's index. The checksum reveals an edit of the rule,
// after which the index could refer to another condition.
func removeButtonPrefix(ruleField, rule string) string {
	return fmt.Sprintf("%s%s %x ", removeConditionButton, ruleField, crc32.ChecksumIEEE([]byte(web.NormalizeInput(rule))))
}

// PressedBuilderButton reports whether the form was submitted with a button of a rule builder.
func PressedBuilderButton(v *web.Visit) bool {
	verb, _, _ := strings.Cut(v.Posted("do"), " ")
	return slices.Contains([]string{addConditionButton, removeConditionButton, showFiltersButton}, verb+" ")
}

// RuleEditor is the template data for a rule's text field, its conditions and its builder.
type RuleEditor struct {
	Rule, Attribute, Operator, Value, Segment, Join Input

	AddLabel string       // of the button that adds the condition
	Outline  *ruleOutline // nil if the rule is empty or invalid
	Warnings []string     // about the rule's attributes
}

// ruleOutline is a condition with its Remove button, or a group of conditions.
type ruleOutline struct {
	Text, RemoveButton string
	Any                bool
	Parts              []ruleOutline
}

func newRuleOutline(o rulebuilder.Outline, buttonPrefix string) ruleOutline {
	out := ruleOutline{Text: o.Text, RemoveButton: buttonPrefix + strconv.Itoa(o.Index), Any: o.Any}
	for _, part := range o.Parts {
		out.Parts = append(out.Parts, newRuleOutline(part, buttonPrefix))
	}
	return out
}

// RuleEditor returns the template data for the rule in the given input.
func (c Choices) RuleEditor(rule Input) RuleEditor {
	typed := c.rejected[rule.Name]
	newInput := func(part, label, value string) Input {
		return rule.form.Input(c.builderInput(rule.Name, part), label, value, "")
	}
	var operators []Option
	for _, o := range rulebuilder.Operators() {
		if !c.isForFilters || o.FitsFilter() {
			operators = append(operators, Option{o.Key, o.Label})
		}
	}
	e := RuleEditor{
		Rule:      rule,
		Attribute: newInput("attribute", "Attribute", typed.Attribute).Suggesting("attribute-names"),
		Operator:  newInput("operator", "Operator", typed.Operator).Offering(operators...),
		Value:     newInput("value", "Attribute value", typed.Value),
		Segment:   newInput("segment", "Segment", typed.Segment).Offering(c.listSegmentOptions()...),
		Join:      newInput("join", "Join to the rule with", typed.Join).Offering(Option{"and", "and"}, Option{"or", "or"}),
		AddLabel:  "Add condition",
	}
	if c.isForFilters {
		e.Attribute.Label, e.Attribute.List, e.Operator.Label, e.Value.Label = "Event property", "", "Comparison", "Property value"
		e.Join.Label, e.AddLabel = "Join to the filter with", "Add to filter"
	}
	if _, err := targeting.Compile(rule.Value); err == nil {
		e.Outline = new(newRuleOutline(rulebuilder.Parse(rule.Value), removeButtonPrefix(rule.Name, rule.Value)))
		e.Warnings = c.WarnAboutAttributes(rule.Value)
	}
	return e
}

// WarnAboutAttributes returns a warning for each attribute of the rules that no request has had. Before the first request with
// attributes, every name is unknown, so there is a warning only for a name that is probably meant as the unit's ID.
func (c Choices) WarnAboutAttributes(rules ...string) (warnings []string) {
	var names []string
	for _, rule := range rules {
		if compiled, err := targeting.Compile(rule); err == nil && !c.isForFilters {
			names = append(names, compiled.Attributes()...)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		warning := "xpd has not received the attribute “" + name + "”, so its condition may match nobody. "
		switch {
		case slices.ContainsFunc(c.received.Attributes, func(a experiment.ReceivedName) bool { return a.Name == name }):
		case slices.Contains([]string{"id", "userid", "unitid"}, strings.ToLower(strings.ReplaceAll(name, "_", ""))):
			warnings = append(warnings, warning+"To select by ID, write "+rulebuilder.UnitID+" instead.")
		case len(c.received.Attributes) > 0:
			warnings = append(warnings, warning+"Check the spelling.")
		}
	}
	return warnings
}

// listSegmentOptions returns the choices of a builder's segment input, or nil if there are no segments.
func (c Choices) listSegmentOptions() []Option {
	if len(c.segments) == 0 {
		return nil
	}
	options := []Option{{"", "none"}}
	for _, g := range c.segments[:min(len(c.segments), MaxOptions)] {
		options = append(options, Option{g.Key, "is in " + g.Key}, Option{"!" + g.Key, "is not in " + g.Key})
	}
	return options
}

// CompileRule checks a new targeting rule against the limits and compiles it.
func CompileRule(text string) (experiment.Rule, error) {
	if err := targeting.CheckLimits(text); err != nil {
		return nil, err
	}
	return targeting.Rules()(text)
}
