package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Limits of feature flags.
const (
	MaxFlags      = 2000
	maxSafeValues = 10 // per flag
	maxFlagRules  = 50 // per flag, for the rules with a value and separately for the positions of experiments
)

// FlagType is the type of a feature flag's values.
type FlagType string

// Types of feature flags.
const (
	FlagBoolean FlagType = "boolean"
	FlagString  FlagType = "string"
	FlagNumber  FlagType = "number"
	FlagJSON    FlagType = "json" // an object or an array
)

// FlagDefinition is the part of a feature flag that users edit. It excludes the kill switch, so that applying a file never
// releases the switch.
type FlagDefinition struct {
	Key         string     `json:"key" jsonschema:"optional"` // The name of the value that the flag sets.
	Description string     `json:"description,omitempty" jsonschema:"maxLength=4096"`
	Owner       string     `json:"owner,omitempty"`
	Tags        []string   `json:"tags,omitempty" jsonschema:"maxItems=20"`   // Labels for finding the flag.
	Type        FlagType   `json:"type,omitempty"`                            // If absent, the type is that of the default value.
	UnitType    string     `json:"unit_type,omitempty"`                       // The type of the units that rollouts divide. If absent, the type is user.
	Default     Value      `json:"default"`                                   // The value if no rule matches, and while the flag is switched off.
	Rules       []FlagRule `json:"rules,omitempty" jsonschema:"maxItems=100"` // The first matching rule gives the value. At most 50 rules have a value.

	// The values to which any change may move units without approval, once an approved change has declared them.
	SafeValues []Value `json:"safe_values,omitempty" jsonschema:"maxItems=10"`
}

// FlagRule gives a value to a percentage of the units that meet its conditions. All other units continue with the next rule.
type FlagRule struct {
	When  string `json:"when,omitempty" jsonschema:"maxLength=4096"` // A targeting rule. If absent, every unit matches.
	Value Value  `json:"value,omitzero"`                             // Required, except in the position of an experiment.
	Rollout

	// The rule matches only units in this domain, except for holdouts that withhold shipped treatments.
	Domain string `json:"domain,omitempty"`
	// Without a value, the rule is the position of this experiment in the list. With a value, the rule ships a treatment of this
	// experiment, and gives the control's or the default value while the experiment is switched off.
	Experiment string `json:"experiment,omitempty"`
}

// FeatureFlag is one version of a feature flag.
type FeatureFlag struct {
	FlagDefinition

	SwitchedOff bool  `json:"switched_off,omitempty"` // The kill switch is active.
	Version     int64 `json:"version" jsonschema:"optional"`

	ApprovedSafeValues []Value `json:"approved_safe_values,omitempty"` // The safe values that an approver has confirmed. Read-only.
}

// IsFlagKey reports whether key is valid for a feature flag. A leading dot is invalid, because . and .. cannot be part of a URL.
func IsFlagKey(key string) bool { return isValueName(key) && key[0] != '.' }

// Normalize returns d with the defaults of all optional fields, so that equivalent definitions are equal.
func (d FlagDefinition) Normalize() FlagDefinition {
	d.Type, d.UnitType = cmp.Or(d.Type, FlagType(d.Default.typeName())), cmp.Or(d.UnitType, "user")
	d.Rules = slices.Clone(d.Rules)
	for i, r := range d.Rules {
		d.Rules[i] = r.normalize()
	}
	return d
}

// Validate returns an *InvalidError for the first invalid field of a normalized definition. It does not compile the rules.
func (d FlagDefinition) Validate() error {
	switch valued := len(slices.DeleteFunc(slices.Clone(d.Rules), FlagRule.IsExperiment)); {
	case !IsFlagKey(d.Key):
		return invalid("key", "must be 1 to %d characters from a-z, A-Z, 0-9, _, - and ., and must not start with a dot", valueNameLength)
	case len(d.Description) > maxDescription || strings.ContainsRune(d.Description, 0):
		return invalid("description", "must be text of at most %d bytes", maxDescription)
	case checkText(d.Owner, maxOwner) != "":
		return invalid("owner", "%s", checkText(d.Owner, maxOwner))
	case !slices.Contains([]FlagType{FlagBoolean, FlagString, FlagNumber, FlagJSON}, d.Type):
		return invalid("type", "must be boolean, string, number or json, not %.70q", d.Type)
	case checkKey(d.UnitType) != "":
		return invalid("unit_type", "%s", checkKey(d.UnitType))
	case max(valued, len(d.Rules)-valued) > maxFlagRules:
		return invalid("rules", "must have at most %d rules with a value, and at most %[1]d positions of experiments", maxFlagRules)
	case len(d.SafeValues) > maxSafeValues:
		return invalid("safe_values", "must have at most %d values", maxSafeValues)
	}
	err := cmp.Or(Definition{Tags: d.Tags}.validateTags(), d.checkValue("default", d.Default))
	for _, v := range d.SafeValues {
		err = cmp.Or(err, d.checkValue("safe_values", v))
	}
	for i, r := range d.Rules {
		err = cmp.Or(err, d.validateRule(fmt.Sprintf("rules[%d].", i), r))
	}
	return err
}

func (d FlagDefinition) validateRule(prefix string, r FlagRule) error {
	if r.Experiment != "" && checkKey(r.Experiment) != "" {
		return invalid(prefix+"experiment", "%s", checkKey(r.Experiment))
	}
	if r.IsExperiment() {
		return d.validatePosition(prefix, r)
	}
	if strings.ContainsRune(r.When, 0) {
		return invalid(prefix+"when", "must not contain a NUL character")
	}
	return cmp.Or(validateRule(prefix+"when", r.When), d.checkValue(prefix+"value", r.Value), r.validate(prefix))
}

// checkValue returns an *InvalidError for field unless v is a valid value of the flag's type.
func (d FlagDefinition) checkValue(field string, v Value) error {
	switch {
	case v == Value{}:
		return invalid(field, "is required")
	case v.check() != "":
		return invalid(field, "%s", v.check())
	case d.Type == FlagJSON && !v.IsJSON():
		return invalid(field, "must be an object or an array, because the flag %s has the type json, but is the %s %s", d.Key, v.typeName(), v.Abbreviate())
	case FlagType(v.typeName()) != d.Type:
		return invalid(field, "must be a %s, which is the type of the flag %s, but is the %s %s", d.Type, d.Key, v.typeName(), v.Abbreviate())
	}
	return nil
}

// ParseValue converts text that a user typed to a value of the type t. It returns an *InvalidError for field.
func (t FlagType) ParseValue(field, text string) (Value, error) {
	if t == FlagString {
		return StringValue(text), nil
	}
	if t == FlagJSON {
		return parseJSONInput(field, text)
	}
	var v Value
	if v.UnmarshalJSON([]byte(strings.ToLower(text))) == nil && FlagType(v.typeName()) == t {
		return v, nil
	}
	if t == FlagBoolean {
		return Value{}, invalid(field, "must be true or false for a flag of the type boolean, not %.70q", text)
	}
	return Value{}, invalid(field, "must be a number such as 20 or 0.5, not %.70q", text)
}

// FlagChanges returns how next differs from the previous version old.
func FlagChanges(old, next FeatureFlag) []Change {
	var changes []Change
	compare := func(field string, from, to any, effect Effect) {
		if from != to {
			changes = append(changes, Change{Field: field, From: from, To: to, Effect: effect})
		}
	}
	compare("description", nilIfEmpty(old.Description), nilIfEmpty(next.Description), EffectNothing)
	compare("owner", nilIfEmpty(old.Owner), nilIfEmpty(next.Owner), EffectNothing)
	compare("tags", nilIfEmpty(strings.Join(old.Tags, ", ")), nilIfEmpty(strings.Join(next.Tags, ", ")), EffectNothing)
	compare("type", nilIfEmpty(string(old.Type)), string(next.Type), EffectUnits)
	compare("unit_type", nilIfEmpty(old.UnitType), next.UnitType, EffectUnits)
	compare("default", old.Default.describeInChange(), next.Default.describeInChange(), EffectUnits)
	compare("safe_values", joinLiterals(old.SafeValues), joinLiterals(next.SafeValues), EffectNothing)
	compare("switched_off", old.SwitchedOff, next.SwitchedOff, EffectUnits)
	describe := func(rules []FlagRule, i int) any {
		if i >= len(rules) {
			return nil
		}
		return rules[i].Describe()
	}
	for i := range max(len(old.Rules), len(next.Rules)) {
		compare(fmt.Sprintf("rule %d", i+1), describe(old.Rules, i), describe(next.Rules, i), EffectUnits)
	}
	return changes
}

func joinLiterals(values []Value) any {
	return nilIfEmpty(strings.Join(mapSlice(values, Value.Literal), ", "))
}

// ListConfirmations returns a change that names the safe values which approving next would confirm, although next does not add them.
// The flag f has such values if they were declared before the flag needed approval.
func (f FeatureFlag) ListConfirmations(next FlagDefinition) []Change {
	isUnconfirmed := func(v Value) bool {
		return slices.Contains(f.SafeValues, v) && !slices.Contains(f.ApprovedSafeValues, v)
	}
	if f.Version == 0 || !slices.ContainsFunc(next.SafeValues, isUnconfirmed) {
		return nil
	}
	return []Change{{Field: "approved_safe_values", From: joinLiterals(f.ApprovedSafeValues), To: joinLiterals(next.SafeValues), Effect: EffectNothing}}
}

func nilIfEmpty(text string) any {
	if text == "" {
		return nil
	}
	return text
}

// Describe returns all fields of the rule in one line.
func (r FlagRule) Describe() string {
	if r.IsExperiment() {
		return "the experiment " + r.Experiment
	}
	text := r.Value.Literal() + " for " + r.DescribePercentages()
	if r.Domain != "" {
		text += " in the domain " + r.Domain
	}
	if r.Experiment != "" {
		text += ", shipped from " + r.Experiment
	}
	if r.When != "" {
		text += ", when " + r.When
	}
	return text
}
