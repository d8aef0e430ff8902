package targeting

import (
	"fmt"
	"regexp"

	"cel.dev/cel-go/common/ast"
)

// Bounds of what a rule may cost to compile, which every node pays before it enrols the next
// unit. Within them the dearest known rule takes a tenth of a second, and usual ones a thousandth.
const (
	maxNesting    = 20 // checking types takes cubic time in it
	maxWideRanges = 16 // to ignore case in one, every letter of it is looked at
)

var (
	ignoresCase = regexp.MustCompile(`\(\?[msU]*i`)
	wideRange   = regexp.MustCompile(`-(\\x\{|[^\x00-\xff])`)
)

// CheckLimits returns an *Error for a rule that would take too long to compile. It is for new
// rules: Compile also takes what was stored before there were limits, and names other mistakes.
func CheckLimits(text string) error {
	env, err := language()
	if err != nil || len(text) > maxBytes {
		return err
	}
	tree, issues := env.Parse(text)
	if len(issues.Errors()) > 0 {
		return nil
	}
	root := ast.NavigateAST(tree.NativeRep())
	if n := nesting(root); n > maxNesting {
		return &Error{Line: 1, Column: 1, Problem: fmt.Sprintf("lists and loops nest at most %d deep, a loop counted with its list, and here %d", maxNesting, n), Hint: "write one flat list"}
	}
	ranges := 0
	for _, e := range ast.MatchDescendants(root, ast.KindMatcher(ast.LiteralKind)) {
		if pattern, ok := constant(e); ok && ignoresCase.MatchString(pattern) {
			ranges += len(wideRange.FindAllString(pattern, -1))
		}
	}
	if ranges > maxWideRanges {
		return &Error{Line: 1, Column: 1, Problem: fmt.Sprintf("patterns with (?i) have at most %d ranges of letters beyond Latin-1", maxWideRanges), Hint: `write \pL for any letter`}
	}
	return nil
}

// nesting returns how deep lists may be within each other in e.
func nesting(e ast.NavigableExpr) int {
	deepest, all := 0, 0
	for _, child := range e.Children() {
		n := nesting(child)
		deepest, all = max(deepest, n), all+n
	}
	if e.Kind() == ast.ComprehensionKind {
		return 1 + all // its variable carries the depth of its list into its body
	}
	if e.Kind() == ast.ListKind {
		return 1 + deepest
	}
	return deepest
}
