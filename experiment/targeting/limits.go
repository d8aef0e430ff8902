package targeting

import (
	"fmt"
	"regexp"

	"cel.dev/cel-go/common/ast"
)

// Limits on the cost of compiling a rule, which every node does before it enrolls the next unit. Within these limits,
// the most expensive known rule takes 100 ms, and typical rules take 1 ms.
const (
	maxNesting    = 20 // type checking takes cubic time in the depth
	maxWideRanges = 16 // case-insensitive ranges beyond Latin-1, because case folding visits every character of a range
)

var (
	ignoresCase = regexp.MustCompile(`\(\?[msU]*i`)
	wideRange   = regexp.MustCompile(`-(\\x\{|[^\x00-\xff])`)
)

// CheckLimits returns an *Error for a rule that would take too long to compile. Use it for new rules only. Compile also
// accepts rules that were stored before these limits existed, and reports all other errors.
func CheckLimits(text string) error {
	env, err := baseEnv()
	if err != nil || len(text) > maxBytes {
		return err
	}
	tree, issues := env.Parse(text)
	if len(issues.Errors()) > 0 {
		return nil
	}
	root := ast.NavigateAST(tree.NativeRep())
	if n := nestingDepth(root); n > maxNesting {
		return &Error{
			Line: 1, Column: 1, Hint: "write one flat list",
			Problem: fmt.Sprintf("lists and loops are nested %d deep, but the limit is %d (a loop adds the depth of its list)", n, maxNesting),
		}
	}
	ranges := 0
	for _, e := range ast.MatchDescendants(root, ast.KindMatcher(ast.LiteralKind)) {
		if pattern, ok := stringLiteral(e); ok && ignoresCase.MatchString(pattern) {
			ranges += len(wideRange.FindAllString(pattern, -1))
		}
	}
	if ranges > maxWideRanges {
		return &Error{
			Line: 1, Column: 1, Hint: `write \pL for any letter`,
			Problem: fmt.Sprintf("the case-insensitive (?i) patterns have %d character ranges beyond Latin-1, but the limit is %d", ranges, maxWideRanges),
		}
	}
	return nil
}

// nestingDepth returns the maximum depth to which lists can be nested in e.
func nestingDepth(e ast.NavigableExpr) int {
	deepest, sum := 0, 0
	for _, child := range e.Children() {
		n := nestingDepth(child)
		deepest, sum = max(deepest, n), sum+n
	}
	if e.Kind() == ast.ComprehensionKind {
		return 1 + sum // The loop variable carries the depth of its list into the body.
	}
	if e.Kind() == ast.ListKind {
		return 1 + deepest
	}
	return deepest
}
