package rulebuilder

import (
	"regexp"
	"strings"
	"sync"

	"github.com/xpd-platform/xpd/experiment/targeting"
)

// Phrase is a part of a rule's description. At most one of the fields after Text is true.
type Phrase struct {
	Text string

	IsValue   bool // the value to which an attribute is compared
	IsSegment bool // the key of a segment
	IsCode    bool // a condition in the targeting language, for which there are no plain words
}

// Describe returns a rule as a relative clause that can follow a plural noun, such as: whose country is “DE” and that are not in the
// segment staff. The result is empty for an empty rule.
func Describe(rule string) []Phrase {
	if strings.TrimSpace(rule) == "" {
		return nil
	}
	if _, err := targeting.Compile(rule); err != nil {
		return describeCode(rule)
	}
	return Parse(rule).describe()
}

func (o Outline) describe() (phrases []Phrase) {
	if len(o.Parts) == 0 {
		return describeCondition(o.Text)
	}
	conjunction := " and "
	if o.Any {
		conjunction = " or "
	}
	for i, part := range o.Parts {
		if i > 0 {
			phrases = append(phrases, Phrase{Text: conjunction})
		}
		if len(part.Parts) > 0 && part.Any != o.Any {
			phrases = append(append(append(phrases, Phrase{Text: "("}), part.describe()...), Phrase{Text: ")"})
		} else {
			phrases = append(phrases, part.describe()...)
		}
	}
	return phrases
}

func describeCode(text string) []Phrase {
	return []Phrase{{Text: "that match "}, {Text: text, IsCode: true}}
}

// The patterns for the parts of a condition. A string with an escape sequence stays code, because its characters may be invisible.
const (
	stringPattern    = `"[^"\\\n]*"|'[^'\\\n]*'`
	literalPattern   = stringPattern + `|-?\d+(?:\.\d+)?|true|false`
	attributePattern = `unit\.id|[A-Za-z_]\w*|attributes\["[^"\\\n]+"\]`
)

var (
	literal       = regexp.MustCompile(literalPattern)
	segmentTest   = regexp.MustCompile(`^(!?)\s*segment\(\s*["'](\w[\w.-]*)["']\s*\)$`)
	attributeTest = regexp.MustCompile(`^(!?)\s*(` + attributePattern + `)$`)
)

// operatorPatterns returns a pattern for each of Operators, which matches the conditions that the operator builds.
var operatorPatterns = sync.OnceValue(func() (patterns []*regexp.Regexp) { //nolint:gochecknoglobals // set once, never changed
	for _, o := range Operators() {
		value := literalPattern
		if o.operand == manyValues {
			value = `\s*(?:` + literalPattern + `)(?:\s*,\s*(?:` + literalPattern + `))*\s*`
		}
		pattern := strings.NewReplacer(
			`%\[1\]s`, `(?P<attribute>`+attributePattern+`)`, `%\[2\]s`, `(?P<value>`+value+`)`, `%\[3\]s`, `"(?P<attribute>[^"\\\n]+)"`,
			" in ", `\s+in\s+`, " ", `\s*`,
		).Replace(regexp.QuoteMeta(o.format))
		patterns = append(patterns, regexp.MustCompile("^"+pattern+"$"))
	}
	return patterns
})

// describeCondition describes a condition that has no && or || at its top level.
func describeCondition(text string) []Phrase {
	if m := segmentTest.FindStringSubmatch(text); m != nil {
		words := "that are in the segment "
		if m[1] != "" {
			words = "that are not in the segment "
		}
		return []Phrase{{Text: words}, {Text: m[2], IsSegment: true}}
	}
	if m := attributeTest.FindStringSubmatch(text); m != nil && !isBoolean(m[2]) {
		if text = m[2] + " == true"; m[1] != "" {
			text = m[2] + " == false"
		}
	}
	for i, o := range Operators() {
		pattern := operatorPatterns()[i]
		m := pattern.FindStringSubmatch(text)
		if m == nil {
			continue
		}
		attribute := m[pattern.SubexpIndex("attribute")]
		if attribute == "attributes" || isBoolean(attribute) {
			continue
		}
		phrases := []Phrase{{Text: "whose " + nameAttribute(attribute) + " " + o.Label}}
		if at := pattern.SubexpIndex("value"); at >= 0 {
			phrases = append(phrases, Phrase{Text: " "}, Phrase{Text: describeValues(m[at]), IsValue: true})
		}
		return phrases
	}
	return describeCode(text)
}

// nameAttribute is the inverse of formatAttribute, except that it calls the unit's ID "ID".
func nameAttribute(expression string) string {
	if expression == UnitID {
		return "ID"
	}
	return strings.TrimSuffix(strings.TrimPrefix(expression, `attributes["`), `"]`)
}

// describeValues keeps strings in quotes, because "7" and 7 match different attributes.
func describeValues(literals string) string {
	values := literal.FindAllString(literals, -1)
	for i, value := range values {
		if value[0] == '"' || value[0] == '\'' {
			values[i] = "“" + value[1:len(value)-1] + "”"
		}
	}
	return strings.Join(values, ", ")
}
