// Package rulebuilder turns an attribute, an operator and a typed value into a condition of the targeting language.
package rulebuilder

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/numberinput"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

// operand is the kind of value that an operator takes.
type operand int

const (
	noValue      operand = iota
	truthValue           // none, but the attribute must be a boolean
	oneValue             // a string, a number or a boolean
	manyValues           // several such values, separated by commas
	numberValue          // a number
	textValue            // a string, even if it looks like a number
	elementValue         // an element of a list attribute
)

// Operator is a comparison that the builder offers.
type Operator struct {
	Key, Label string

	operand operand
	format  string // takes the attribute's expression, the value's literal and the attribute's quoted name
}

// Operators returns all operators, in the order of the form.
func Operators() []Operator {
	return []Operator{
		{"equals", "is", oneValue, "%[1]s == %[2]s"},
		{"not-equals", "is not", oneValue, "%[1]s != %[2]s"},
		{"true", "is true", truthValue, "%[1]s == true"},
		{"false", "is false", truthValue, "%[1]s == false"},
		{"in", "is one of", manyValues, "%[1]s in [%[2]s]"},
		{"not-in", "is none of", manyValues, "!(%[1]s in [%[2]s])"},
		{"at-least", "is at least", numberValue, "%[1]s >= %[2]s"},
		{"at-most", "is at most", numberValue, "%[1]s <= %[2]s"},
		{"above", "is greater than", numberValue, "%[1]s > %[2]s"},
		{"below", "is less than", numberValue, "%[1]s < %[2]s"},
		{"contains", "contains the text", textValue, "%[1]s.contains(%[2]s)"},
		{"starts-with", "starts with", textValue, "%[1]s.startsWith(%[2]s)"},
		{"ends-with", "ends with", textValue, "%[1]s.endsWith(%[2]s)"},
		{"version-at-least", "is at least version", textValue, "version(%[1]s) >= version(%[2]s)"},
		{"version-below", "is below version", textValue, "version(%[1]s) < version(%[2]s)"},
		{"date-from", "is on or after the date", textValue, "timestamp(%[1]s) >= timestamp(%[2]s)"},
		{"date-before", "is before the date", textValue, "timestamp(%[1]s) < timestamp(%[2]s)"},
		{"includes", "is a list that includes", elementValue, "%[2]s in %[1]s"},
		{"present", "is present", noValue, "%[3]s in attributes"},
		{"missing", "is missing", noValue, "!(%[3]s in attributes)"},
	}
}

// FitsFilter reports whether the filter of a metric can use o.
func (o Operator) FitsFilter() bool { return o.operand != textValue && o.operand != elementValue }

// UnitID is the expression for the unit's ID, which the builder accepts in place of an attribute.
const UnitID = "unit.id"

// Condition is the input of the builder.
type Condition struct {
	Attribute string
	Operator  string // the key of an Operator
	Value     string // as the user typed it; double quotes force a string
}

// Build returns the condition in the targeting language. valueType is the attribute's type, or empty if the type is unknown.
// The type matters because a rule fails if it compares a string with a number.
//
// The error is an *experiment.InvalidError whose field is attribute, operator or value.
func (c Condition) Build(valueType experiment.AttributeType) (string, error) {
	if c.Attribute == UnitID {
		valueType = experiment.AttributeString
	}
	operators := Operators()
	i := slices.IndexFunc(operators, func(o Operator) bool { return o.Key == c.Operator })
	switch {
	case c.Attribute == "":
		return "", invalid("attribute", "choose or type the name of an attribute, or clear the value")
	case i < 0:
		return "", invalid("operator", "choose an operator from the list")
	case !operators[i].operand.fits(valueType):
		return "", invalid("operator", "your application sends %s as a %s, so choose another operator", c.Attribute, valueType)
	}
	literal, err := c.formatOperand(operators[i].operand, valueType)
	if err != nil {
		return "", err
	}
	text := fmt.Sprintf(operators[i].format, formatAttribute(c.Attribute), literal, strconv.Quote(c.Attribute))
	_, err = targeting.Compile(text)
	if problem, ok := errors.AsType[*targeting.Error](err); ok { // such as an invalid date or version
		return "", invalid("value", "%s", problem.Problem)
	}
	return text, err
}

// fits reports whether an operator with this operand can be applied to an attribute of the given type.
func (o operand) fits(t experiment.AttributeType) bool {
	switch o {
	case oneValue, manyValues:
		return t != experiment.AttributeList
	case numberValue:
		return t == "" || t == experiment.AttributeNumber
	case textValue:
		return t == "" || t == experiment.AttributeString
	case elementValue:
		return t == "" || t == experiment.AttributeList
	case truthValue:
		return t == "" || t == experiment.AttributeBoolean
	case noValue:
	}
	return true
}

var (
	identifier = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	number     = regexp.MustCompile(`^-?(0|[1-9]\d{0,17})(\.\d+)?$`) // Longer digits and leading zeros indicate an ID.
	listItem   = regexp.MustCompile(`"(?:[^"\\]|\\.)*"\s*(?:,|$)|[^,\s][^,]*`)
)

// formatOperand returns the condition's value as a literal, or as several literals with commas between them.
func (c Condition) formatOperand(o operand, valueType experiment.AttributeType) (string, error) {
	values := []string{c.Value}
	switch o {
	case noValue, truthValue:
		return "", nil
	case manyValues:
		values = splitValues(c.Value)
	case numberValue:
		valueType = experiment.AttributeNumber
	case textValue:
		valueType = experiment.AttributeString
	case elementValue:
		valueType = "" // The type of the elements is not recorded.
	case oneValue:
	}
	if c.Value == "" || len(values) == 0 {
		return "", invalid("value", "enter a value, or clear the attribute")
	}
	isKnownNumber := valueType == experiment.AttributeNumber // Otherwise 2.10 may be a version.
	if valueType == "" {
		valueType = inferType(values)
	}
	for i, value := range values {
		err := o.checkSeparators(value, valueType)
		if err != nil {
			return "", err
		}
		if values[i], err = formatLiteral(value, valueType); err != nil {
			return "", invalid("value", "%s", err)
		}
		if isKnownNumber { // A filter refuses trailing zeros.
			values[i] = numberinput.TrimZeros(values[i])
		}
	}
	return strings.Join(values, ", "), nil
}

// checkSeparators refuses an unquoted string that is probably a list, because the condition would match nobody.
func (o operand) checkSeparators(value string, t experiment.AttributeType) error {
	const quoteIt = "If it is one value, put it in double quotes"
	switch _, err := strconv.Unquote(value); {
	case t != experiment.AttributeString, o == textValue, err == nil && value[0] == '"', !strings.ContainsAny(value, ",;"):
		return nil
	case o == manyValues:
		return invalid("value", "%.70q looks like several values: separate the values with commas. %s", value, quoteIt)
	case o == elementValue:
		return invalid("value", "%.70q looks like several values: add one condition for each value. %s", value, quoteIt)
	}
	return invalid("value", "%.70q looks like several values: choose “is one of” or “is none of”, and separate the values with commas. %s", value, quoteIt)
}

// formatLiteral returns a typed value as a literal of the given type.
func formatLiteral(value string, t experiment.AttributeType) (string, error) {
	switch {
	case t == experiment.AttributeNumber:
		return numberinput.Normalize(value)
	case t != experiment.AttributeBoolean:
		return quote(value), nil
	case !isBoolean(value):
		return "", errors.New("enter true or false")
	}
	return strings.ToLower(value), nil
}

// splitValues splits text at the commas that are outside double quotes.
func splitValues(text string) []string {
	values := listItem.FindAllString(text, -1)
	for i, value := range values {
		values[i] = strings.TrimSpace(strings.TrimSuffix(value, ","))
	}
	return values
}

// inferType returns the type that all values appear to have. Mixed values are strings.
func inferType(values []string) experiment.AttributeType {
	switch {
	case !slices.ContainsFunc(values, func(v string) bool { return !looksLikeNumber(v) }):
		return experiment.AttributeNumber
	case !slices.ContainsFunc(values, func(v string) bool { return !isBoolean(v) }):
		return experiment.AttributeBoolean
	}
	return experiment.AttributeString
}

// looksLikeNumber reports whether text is a plain number, or an ambiguous number that must not silently become a string.
func looksLikeNumber(text string) bool {
	_, err := numberinput.Normalize(text)
	return number.MatchString(text) || errors.Is(err, numberinput.ErrAmbiguous)
}

func isBoolean(text string) bool {
	return strings.EqualFold(text, "true") || strings.EqualFold(text, "false")
}

// quote returns a string literal for a value, which the user may have quoted already. CEL accepts all of Go's escape sequences.
func quote(value string) string {
	if plain, err := strconv.Unquote(value); err == nil && value[0] == '"' {
		value = plain
	}
	return strconv.Quote(value)
}

// formatAttribute returns the expression for an attribute. The compiler decides whether a bare name is reserved.
func formatAttribute(name string) string {
	if name == UnitID {
		return name
	}
	if identifier.MatchString(name) {
		if rule, err := targeting.Compile(name); err == nil && slices.Equal(rule.Attributes(), []string{name}) {
			return name
		}
	}
	return "attributes[" + strconv.Quote(name) + "]"
}

// InSegment returns the condition that a unit is in a segment. A key with the prefix ! gives the opposite condition.
func InSegment(key string) string {
	if key, isNegated := strings.CutPrefix(key, "!"); isNegated {
		return "!segment(" + strconv.Quote(key) + ")"
	}
	return "segment(" + strconv.Quote(key) + ")"
}

func invalid(field, format string, args ...any) error {
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
}
