package targeting

import (
	"regexp/syntax"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// maxInstructions limits the total compiled size of a rule's patterns. A short pattern such as x{1000} can compile to a
// large program.
const maxInstructions = 5000

// patternSizes maps each pattern of a rule to its number of instructions. It replaces CEL's cost estimate, which uses
// the length of the pattern.
type patternSizes map[string]int

// CallCost returns the cost of a call of matches, which is proportional to the length of the string times the size of the
// pattern. It returns nil for other functions, which keep CEL's estimate. CEL calls it after each function call.
func (p patternSizes) CallCost(function, _ string, args []ref.Val, _ ref.Val) *uint64 {
	if function != "matches" || len(args) != 2 {
		return nil
	}
	text, _ := args[0].(types.String)
	pattern, _ := args[1].(types.String)
	return new(1 + uint64(len(text)*p[string(pattern)]/20)) //nolint:gosec // lengths are not negative
}

// checkPattern validates a regular expression and records its size.
func (n *resolver) checkPattern(e ast.Expr) error {
	n.costly = true
	text, ok := stringLiteral(e)
	if !ok {
		return n.fail(e, "the pattern must be a string literal in quotes", `write the call as in email.matches("@shop[.]")`)
	}
	parsed, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return n.fail(e, "invalid regular expression: "+strings.TrimPrefix(err.Error(), "error parsing regexp: "),
			"use RE2 syntax, which has no lookahead or lookbehind")
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return n.fail(e, "invalid regular expression: "+err.Error(), "")
	}
	n.patterns[text] = len(program.Inst)
	total := 0
	for _, instructions := range n.patterns {
		total += instructions
	}
	if total > maxInstructions {
		return n.fail(e, "the regular expressions of the rule are too large", "use smaller repetition counts in { }")
	}
	return nil
}
