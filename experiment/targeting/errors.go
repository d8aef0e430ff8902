package targeting

import (
	"fmt"
	"strings"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/operators"
)

// Error is a compile error in a rule. Line and Column start at 1 and count characters.
type Error struct {
	Line, Column int
	Problem      string // the description of the error
	Hint         string // advice on how to fix the rule, or ""
}

func (e *Error) Error() string {
	text := fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Problem)
	if e.Hint != "" {
		text += ": " + e.Hint
	}
	return text
}

// syntaxError converts CEL's first parse error to a readable Error. If text contains syntax from another language, it
// reports that instead, because CEL's error is often at a later position.
func syntaxError(text string, found []*common.Error) *Error {
	if foreign := findForeignSyntax(text); foreign != nil {
		return foreign
	}
	first := found[0]
	for _, e := range found {
		if e.Location.Line() < first.Location.Line() || e.Location.Line() == first.Location.Line() && e.Location.Column() < first.Location.Column() {
			first = e
		}
	}
	out := &Error{Line: max(first.Location.Line(), 1), Column: max(first.Location.Column(), 0) + 1}
	if word, ok := strings.CutPrefix(first.Message, "reserved identifier: "); ok {
		out.Problem = word + " is a reserved word"
		out.Hint = fmt.Sprintf("write attributes[%q] for the attribute", word)
		return out
	}
	rest := ""
	if lines := strings.Split(text, "\n"); out.Line <= len(lines) {
		line := []rune(lines[out.Line-1])
		rest = string(line[min(out.Column-1, len(line)):])
	}
	switch next, _, _ := strings.Cut(strings.TrimSpace(rest), " "); {
	case strings.TrimSpace(text) == "":
		out.Problem, out.Hint = "the rule is empty", "write true to match every unit"
	case strings.Contains(first.Message, "recursion"):
		out.Problem = "the rule is nested too deeply"
	case next == "":
		out.Problem, out.Hint = "unexpected end of the rule", "add the missing operand or closing bracket"
	default:
		out.Problem = fmt.Sprintf("unexpected %s", next)
	}
	return out
}

// typeError converts an error of CEL's type checker to a readable Error.
func typeError(e *common.Error) *Error {
	out := &Error{Line: e.Location.Line(), Column: e.Location.Column() + 1, Problem: e.Message}
	rest, ok := strings.CutPrefix(e.Message, "found no matching overload for '")
	if !ok {
		return out
	}
	operator, operands, _ := strings.Cut(strings.TrimSuffix(rest, "'"), "' applied to '")
	if strings.Contains(operands, "bytes") {
		out.Hint = `write version( ) on both sides, as in version(app) >= version("2.10")`
	}
	if strings.Contains(operands, "google.protobuf.Timestamp") {
		out.Hint = `write timestamp( ) on both sides, as in timestamp(signup) < timestamp("2026-01-31")`
	}
	switch usage, ok := functions[operator]; {
	case ok:
		out.Hint = "write the call as in " + usage
	case operator == operators.In:
		out.Hint = `write a list after in, as in plan in ["pro", "team"]`
	}
	if _, ok := functions[operator]; !ok {
		operator = strings.NewReplacer("_", "", "@", "").Replace(operator)
	}
	out.Problem = fmt.Sprintf("%s cannot be applied to %s", operator, describeTypes(operands))
	return out
}

// describeTypes converts a list of CEL types, such as "(string, int)", to plain words.
func describeTypes(operands string) string {
	operands = strings.NewReplacer("(", "", ")", "", ".", ", ").Replace(strings.ReplaceAll(operands, "google.protobuf.", ""))
	words := strings.Split(operands, ", ")
	for i, word := range words {
		switch word {
		case "string":
			words[i] = "a string"
		case "int", "double", "uint":
			words[i] = "a number"
		case "bool":
			words[i] = "a boolean"
		case "bytes":
			words[i] = "a version"
		case "Timestamp":
			words[i] = "a timestamp"
		case "Duration":
			words[i] = "a duration"
		case "dyn":
			words[i] = "an attribute"
		default:
			if strings.HasPrefix(word, "list") {
				words[i] = "a list"
			}
		}
	}
	return strings.Join(words, " and ")
}
