package convert

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

// formula is a compiled CEL expression whose variables refer to the slots (the numbered values) of a line.
type formula struct {
	program    cel.Program
	resultType *cel.Type

	onlyRenames bool // the formula is only the name of a column or of another formula
}

// maxCost limits the CEL evaluation cost of a formula that iterates over lists.
const maxCost = 1_000_000

// compile compiles a formula. It calls slot to get the index and type of each variable.
func compile(env *cel.Env, text string, slot func(name string) (int, *cel.Type)) (formula, error) {
	f, err := compileAs(env, text, slot, false)
	if err != nil { // CEL rejects number(a) * 100, so retry with integer literals as doubles.
		if widened, errWide := compileAs(env, text, slot, true); errWide == nil {
			return widened, nil
		}
	}
	return f, err
}

// compileAs is one attempt of compile. If intsAsDoubles is true, it reads integer literals in arithmetic, equality tests
// and conditionals as doubles.
func compileAs(env *cel.Env, text string, slot func(name string) (int, *cel.Type), intsAsDoubles bool) (formula, error) {
	tree, issues := env.Parse(text)
	if issues.Err() != nil {
		return formula{}, explainCELError(issues)
	}
	r := renamer{slot: slot, intsAsDoubles: intsAsDoubles, skipped: map[int64]bool{}, declared: map[int]bool{}}
	ast.PreOrderVisit(tree.NativeRep().Expr(), ast.NewExprVisitor(r.visit))
	env, err := env.Extend(r.variables...)
	if err != nil {
		return formula{}, err
	}
	if tree, issues = env.Check(tree); issues.Err() != nil {
		return formula{}, explainCELError(issues)
	}
	options := []cel.ProgramOption{cel.EvalOptions(cel.OptOptimize)}
	if len(r.bound) > 0 {
		options = append(options, cel.CostLimit(maxCost))
	}
	program, err := env.Program(tree, options...)
	return formula{program, tree.OutputType(), tree.NativeRep().Expr().Kind() == ast.IdentKind}, err
}

func explainCELError(issues *cel.Issues) error {
	first := issues.Errors()[0]
	text := fmt.Sprintf("at character %d: %s", first.Location.Column()+1, strings.TrimSuffix(first.Message, " (in container '')"))
	switch {
	case strings.Contains(text, "no matching overload"):
		text += "; cells are strings: use number(a) to convert a cell to a number, and string(n) to convert a number to a string"
	case strings.Contains(text, "undeclared reference"):
		text += "; the available functions are number, round, id, time, json, sum and CEL's standard functions"
	case strings.Contains(text, "Syntax error"):
		text += `; write a column whose name contains spaces as row["Unit Price"]`
	}
	return errors.New(text)
}

// renamer rewrites column references to generated variable names, which cannot clash with CEL's own names such as type.
type renamer struct {
	slot          func(name string) (int, *cel.Type)
	intsAsDoubles bool           // rewrite integer literals as doubles
	bound         []string       // variables bound by macros such as map
	skipped       map[int64]bool // IDs of expressions to keep, such as regex in regex.replace(…)
	declared      map[int]bool   // slots that already have an entry in variables
	variables     []cel.EnvOption
}

func (r *renamer) visit(e ast.Expr) {
	switch e.Kind() { //nolint:exhaustive // other kinds contain no names
	case ast.ComprehensionKind:
		c := e.AsComprehension()
		r.bound = append(r.bound, c.IterVar(), c.IterVar2(), c.AccuVar())
	case ast.CallKind:
		r.visitCall(e, e.AsCall())
	case ast.IdentKind, ast.SelectKind:
		name := dottedName(e)
		if root, _, _ := strings.Cut(name, "."); name != "" && !slices.Contains(r.bound, root) && !r.skipped[e.ID()] {
			r.rename(e, name)
		}
	}
}

// visitCall rewrites the call e. It replaces string() with plainString and row["name"] with a variable, and converts integer
// literals if intsAsDoubles is set.
func (r *renamer) visitCall(e ast.Expr, call ast.CallExpr) {
	if call.IsMemberFunction() && dottedName(call.Target()) == "regex" {
		r.skipped[call.Target().ID()] = true
	}
	switch args := call.Args(); call.FunctionName() {
	case overloads.TypeConvertString:
		if len(args) == 1 && !call.IsMemberFunction() {
			e.SetKindCase(ast.NewExprFactory().NewCall(e.ID(), plainString, args...))
		}
	case operators.Index:
		if name, ok := args[1].AsLiteral().(types.String); ok && dottedName(args[0]) == "row" {
			r.rename(e, string(name))
		}
	case operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Equals, operators.NotEquals, operators.Conditional:
		for _, arg := range args {
			if n, ok := arg.AsLiteral().(types.Int); ok && r.intsAsDoubles {
				arg.SetKindCase(ast.NewExprFactory().NewLiteral(arg.ID(), types.Double(n)))
			}
		}
	}
}

// dottedName returns the text of an identifier or a selection such as a.b.c, and "" for any other expression.
func dottedName(e ast.Expr) string {
	if e.Kind() == ast.SelectKind && !e.AsSelect().IsTestOnly() {
		if outer := dottedName(e.AsSelect().Operand()); outer != "" {
			return outer + "." + e.AsSelect().FieldName()
		}
	}
	return e.AsIdent()
}

// rename replaces e, which refers to the named column, with the variable of the column's slot, and declares that variable once.
func (r *renamer) rename(e ast.Expr, name string) {
	slot, t := r.slot(name)
	variable := "_" + strconv.Itoa(slot)
	if !r.declared[slot] {
		r.declared[slot], r.variables = true, append(r.variables, cel.Variable(variable, t))
	}
	e.SetKindCase(ast.NewExprFactory().NewIdent(e.ID(), variable))
}

// slotValues holds the slot values of one line, as a CEL activation.
type slotValues []ref.Val

// ResolveName implements interpreter.Activation.
func (s *slotValues) ResolveName(variable string) (any, bool) {
	slot, err := strconv.Atoi(strings.TrimPrefix(variable, "_"))
	if err != nil {
		return nil, false
	}
	return (*s)[slot], true
}

// Parent implements interpreter.Activation.
func (*slotValues) Parent() interpreter.Activation { return nil }

// eval evaluates the formula for the slot values of one line. A failure is returned as a CEL error value.
func (f formula) eval(s *slotValues) ref.Val {
	out, _, err := f.program.Eval(s)
	if err != nil {
		return types.WrapErr(err)
	}
	return out
}
