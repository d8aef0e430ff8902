package rulebuilder

import (
	"slices"
	"strings"
)

// Outline is a rule as a tree. A node is either a single condition, or a group of parts that one operator joins.
type Outline struct {
	Text  string // the node's text in the targeting language, without enclosing parentheses
	Index int    // the position of a single condition among all conditions of the rule

	Any   bool // the parts are joined with ||, and otherwise with &&
	Parts []Outline
}

// Parse returns the outline of a rule that compiles. A rule with a comment is a single condition, so that no edit can misplace the comment.
func Parse(rule string) Outline {
	count := 0
	var parse func(text string) Outline
	parse = func(text string) Outline {
		o := Outline{Text: strings.TrimSpace(text), Index: count}
		shape, hasComment := maskNested(o.Text)
		if hasComment || strings.Contains(shape, "?") { // The operator ?: binds less tightly than || and &&.
			count++
			return o
		}
		if strings.HasPrefix(shape, "(") && strings.Index(shape, ")") == len(shape)-1 {
			return parse(o.Text[1 : len(o.Text)-1])
		}
		o.Any = strings.Contains(shape, "||")
		if !strings.Contains(shape, o.operator()) {
			count++
			return o
		}
		rest := o.Text
		for part := range strings.SplitSeq(shape, o.operator()) {
			o.Parts = append(o.Parts, parse(rest[:len(part)]))
			rest = rest[min(len(rest), len(part)+len(o.operator())):]
		}
		return o
	}
	return parse(rule)
}

func (o Outline) operator() string {
	if o.Any {
		return "||"
	}
	return "&&"
}

// Without returns the text of the rule without the condition that has the given index. The text is empty if no condition remains.
func (o Outline) Without(index int) string {
	if len(o.Parts) == 0 && o.Index != index {
		return o.Text
	}
	var texts []string
	for _, part := range o.Parts {
		texts = append(texts, part.Without(index))
	}
	if texts = slices.DeleteFunc(texts, func(text string) bool { return text == "" }); len(texts) > 1 {
		for i, text := range texts {
			texts[i] = enclose(text, o.operator())
		}
	}
	return strings.Join(texts, " "+o.operator()+" ")
}

// And returns a rule that requires both rule, which may be empty, and condition.
func And(rule, condition string) string { return join(rule, "&&", condition) }

// Or returns a rule that requires rule or condition. If rule is empty, condition alone is the rule.
func Or(rule, condition string) string { return join(rule, "||", condition) }

func join(rule, operator, condition string) string {
	if rule == "" {
		return condition
	}
	return enclose(rule, operator) + " " + operator + " " + condition
}

// enclose returns text as an operand of the operator && or ||, in parentheses if necessary.
func enclose(text, operator string) string {
	shape, hasComment := maskNested(text)
	if hasComment { // A comment would swallow the rest of the line.
		text += "\n"
	}
	if strings.Contains(shape, "?") || operator == "&&" && strings.Contains(shape, "||") {
		return "(" + text + ")"
	}
	return text
}

// maskNested replaces each byte of the strings, comments and bracketed parts of text with an underscore. The outermost brackets remain.
func maskNested(text string) (shape string, hasComment bool) {
	masked, depth := []byte(strings.Repeat("_", len(text))), 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"' || c == '\'':
			i = findStringEnd(text, i)
		case strings.HasPrefix(text[i:], "//"):
			comment, _, _ := strings.Cut(text[i:], "\n")
			i, hasComment = i+len(comment), true
		default:
			if c == ')' || c == ']' {
				depth--
			}
			if depth == 0 {
				masked[i] = c
			}
			if c == '(' || c == '[' {
				depth++
			}
		}
	}
	return string(masked), hasComment
}

// findStringEnd returns the index of the last byte of the string literal whose opening quote is at start. CEL has single, double and
// triple quotes, and raw strings without escape sequences.
func findStringEnd(text string, start int) int {
	quotes, isRaw := text[start:start+1], start > 0 && strings.EqualFold(text[start-1:start], "r")
	if triple := strings.Repeat(quotes, 3); strings.HasPrefix(text[start:], triple) {
		quotes = triple
	}
	for i := start + len(quotes); i < len(text); i++ {
		if strings.HasPrefix(text[i:], quotes) {
			return i + len(quotes) - 1
		}
		if text[i] == '\\' && !isRaw {
			i++
		}
	}
	return len(text)
}
