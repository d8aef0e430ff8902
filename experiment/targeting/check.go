package targeting

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// synonyms maps function names from other languages to their equivalents in rules.
var synonyms = map[string]string{ //nolint:gochecknoglobals // a constant table
	"count": "size", "len": "size", "length": "size",
	"has": `"age" in attributes`, "exist": `"age" in attributes`, "isset": `"age" in attributes`, "defined": `"age" in attributes`,
	"includes": "contains", "indexof": "contains", "match": "matches", "regex": "matches", "test": "matches",
	"lower": "lowerAscii", "tolower": "lowerAscii", "tolowercase": "lowerAscii", "lowercase": "lowerAscii",
	"any": "exists", "some": "exists", "filter": "exists", "map": "exists", "every": "all",
	"date": "timestamp", "datetime": "timestamp", "semver": "version", "sem_ver": "version",
	"float": "double", "number": "double", "str": "string", "ingroup": "segment", "insegment": "segment", "cohort": "segment",
}

// clockFunctions lists time functions of other languages, which rules must not have.
var clockFunctions = []string{"now", "today", "current_date", "current_timestamp", "time"} //nolint:gochecknoglobals // a constant list

// checkFunction returns an error for an unknown function, or for a call in the wrong form, such as f(x) instead of x.f().
func (n *resolver) checkFunction(e ast.Expr) error {
	call := e.AsCall()
	name := call.FunctionName()
	if strings.Trim(name[:1], "@_!-") == "" && !call.IsMemberFunction() {
		return nil // an operator
	}
	usage, ok := functions[name]
	switch lower := strings.ToLower(name); {
	case ok && (name == "size" || strings.Contains(usage, "."+name) == call.IsMemberFunction()) && !isMacro(usage):
		return nil
	case ok:
		return n.fail(e, "the function "+name+" is called in the wrong form", "write the call as in "+usage)
	case slices.Contains(clockFunctions, lower):
		return n.fail(e, "rules cannot read the current time, because all nodes must get the same result", "set the experiment's start and end instead")
	default:
		return n.fail(e, "unknown function "+name, "write "+suggestFunction(lower))
	}
}

// isMacro reports whether the function with the given usage is rewritten during compilation, so that a correct use
// leaves no call in the tree.
func isMacro(usage string) bool {
	return strings.Contains(usage, "(tag,") || strings.HasPrefix(usage, "segment(")
}

// suggestFunction returns the usage of the function that name most likely means, or a list of all functions.
func suggestFunction(name string) string {
	if known, ok := synonyms[name]; ok {
		if usage, ok := functions[known]; ok {
			return usage
		}
		return known
	}
	best, minDistance := "", 3 // A name that needs three or more edits is not treated as a typo.
	for _, known := range slices.Sorted(maps.Keys(functions)) {
		if d := editDistance(name, strings.ToLower(known)); d < minDistance {
			best, minDistance = functions[known], d
		}
	}
	if best == "" {
		return "one of " + strings.Join(slices.Sorted(maps.Keys(functions)), ", ")
	}
	return best
}

// editDistance returns the Levenshtein distance between a and b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			diagonal, row[j+1] = row[j+1], min(row[j+1]+1, row[j]+1, diagonal+cost)
		}
	}
	return row[len(b)]
}

// checkTypes rejects rules that pass CEL's type check but can never work as intended.
func checkTypes(tree *ast.AST) error {
	n := resolver{info: tree.SourceInfo()}
	if t := tree.GetType(tree.Expr().ID()); t.Kind() != types.BoolKind && t.Kind() != types.DynKind {
		return n.fail(tree.Expr(), fmt.Sprintf("the rule's result is %s, but must be a boolean", describeTypes(t.String())), `write a comparison, as in age >= 18`)
	}
	var first error
	ast.PreOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if first != nil || e.Kind() != ast.CallKind || len(e.AsCall().Args()) != 2 {
			return
		}
		args := e.AsCall().Args()
		switch name := e.AsCall().FunctionName(); name {
		case operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
			first = n.checkOrder(e, strings.Trim(name, "_"))
			fallthrough
		case operators.Equals, operators.NotEquals:
			if first == nil {
				first = n.checkOperands(e, tree.GetType(args[0].ID()), tree.GetType(args[1].ID()))
			}
		}
	}))
	return first
}

// checkOperands rejects a comparison of a version or a timestamp with an attribute that is not wrapped in version() or timestamp().
func (n *resolver) checkOperands(e ast.Expr, left, right *types.Type) error {
	for i, pair := range [][2]*types.Type{{left, right}, {right, left}} {
		name, ok := strings.CutPrefix(identifierName(e.AsCall().Args()[i]), variableName(varAttribute, ""))
		if !ok {
			continue
		}
		switch pair[1].Kind() { //nolint:exhaustive // all others can be compared
		case types.BytesKind: // Versions are represented as bytes.
			return n.fail(e, "the attribute "+name+" must be converted to a version", fmt.Sprintf("write version(%s)", name))
		case types.TimestampKind:
			if name == "now" || name == "today" {
				return n.fail(e, "rules do not know the current time", fmt.Sprintf("use a schedule, or send the attribute %s and write timestamp(%[1]s)", name))
			}
			return n.fail(e, "the attribute "+name+" must be converted to a timestamp", fmt.Sprintf("write timestamp(%s)", name))
		default:
		}
	}
	return nil
}

// checkOrder rejects an ordering comparison with a string literal that looks like a number or a version, because "10"
// sorts before "9". symbol is the operator, such as >=, for the hint in the error.
func (n *resolver) checkOrder(e ast.Expr, symbol string) error {
	for i, arg := range e.AsCall().Args() {
		text, ok := stringLiteral(arg)
		if !ok || strings.Trim(strings.TrimPrefix(text, "v"), "0123456789.") != "" || strings.Trim(text, "v.") == "" {
			continue
		}
		other := "app"
		if name, ok := strings.CutPrefix(identifierName(e.AsCall().Args()[1-i]), variableName(varAttribute, "")); ok {
			other = name
		}
		hint := fmt.Sprintf("write version(%s) %s version(%q)", other, symbol, text)
		if !strings.Contains(text, ".") {
			hint = "write " + text + " without quotes"
		}
		return n.fail(arg, `strings are compared character by character, so "10" sorts before "9"`, hint)
	}
	return nil
}

func identifierName(e ast.Expr) string {
	if e.Kind() == ast.IdentKind {
		return e.AsIdent()
	}
	return ""
}
