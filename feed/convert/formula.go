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
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

// formula is one of CEL, in which each name stands for a slot of the line.
type formula struct {
	program cel.Program
	gives   *cel.Type
}

// maxCost bounds a formula that goes through lists, in units of CEL.
const maxCost = 1_000_000

// compile asks slot for the number and type of each name.
func compile(env *cel.Env, text string, slot func(name string) (int, *cel.Type)) (formula, error) {
	f, err := compileAs(env, text, slot, false)
	if err != nil { // CEL has no number(a) * 100, only * 100.0
		if widened, errWide := compileAs(env, text, slot, true); errWide == nil {
			return widened, nil
		}
	}
	return f, err
}

func compileAs(env *cel.Env, text string, slot func(name string) (int, *cel.Type), widen bool) (formula, error) {
	tree, issues := env.Parse(text)
	if issues.Err() != nil {
		return formula{}, mistakeIn(issues)
	}
	r := renamer{slot: slot, widen: widen, spared: map[int64]bool{}, declared: map[int]bool{}}
	ast.PreOrderVisit(tree.NativeRep().Expr(), ast.NewExprVisitor(r.visit))
	env, err := env.Extend(r.variables...)
	if err != nil {
		return formula{}, err
	}
	if tree, issues = env.Check(tree); issues.Err() != nil {
		return formula{}, mistakeIn(issues)
	}
	options := []cel.ProgramOption{cel.EvalOptions(cel.OptOptimize)}
	if len(r.bound) > 0 {
		options = append(options, cel.CostLimit(maxCost))
	}
	program, err := env.Program(tree, options...)
	return formula{program, tree.OutputType()}, err
}

func mistakeIn(issues *cel.Issues) error {
	first := issues.Errors()[0]
	text := fmt.Sprintf("at character %d: %s", first.Location.Column()+1, strings.TrimSuffix(first.Message, " (in container '')"))
	switch {
	case strings.Contains(text, "no matching overload"):
		text += "; cells are text: number(a) makes a number of one, string(n) a text of a number"
	case strings.Contains(text, "undeclared reference"):
		text += "; there are number, round, id, time, json, sum, and CEL's own functions"
	case strings.Contains(text, "Syntax error"):
		text += `; a column with blanks in its name is row["Unit Price"]`
	}
	return errors.New(text)
}

// renamer gives columns names that cannot clash with those of CEL, such as type.
type renamer struct {
	slot      func(name string) (int, *cel.Type)
	widen     bool
	bound     []string       // by macros such as map
	spared    map[int64]bool // regex in regex.replace(…)
	declared  map[int]bool
	variables []cel.EnvOption
}

func (r *renamer) visit(e ast.Expr) {
	switch e.Kind() { //nolint:exhaustive // the rest has no names
	case ast.ComprehensionKind:
		c := e.AsComprehension()
		r.bound = append(r.bound, c.IterVar(), c.IterVar2(), c.AccuVar())
	case ast.CallKind:
		r.visitCall(e, e.AsCall())
	case ast.IdentKind, ast.SelectKind:
		name := dotted(e)
		if root, _, _ := strings.Cut(name, "."); name != "" && !slices.Contains(r.bound, root) && !r.spared[e.ID()] {
			r.rename(e, name)
		}
	}
}

func (r *renamer) visitCall(e ast.Expr, call ast.CallExpr) {
	if call.IsMemberFunction() && dotted(call.Target()) == "regex" {
		r.spared[call.Target().ID()] = true
	}
	switch args := call.Args(); call.FunctionName() {
	case operators.Index:
		if name, ok := args[1].AsLiteral().(types.String); ok && dotted(args[0]) == "row" {
			r.rename(e, string(name))
		}
	case operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Equals, operators.NotEquals, operators.Conditional:
		for _, arg := range args {
			if n, ok := arg.AsLiteral().(types.Int); ok && r.widen {
				arg.SetKindCase(ast.NewExprFactory().NewLiteral(arg.ID(), types.Double(n)))
			}
		}
	}
}

// dotted returns a.b.c as it is written, and "" for any other expression.
func dotted(e ast.Expr) string {
	if e.Kind() == ast.SelectKind && !e.AsSelect().IsTestOnly() {
		if outer := dotted(e.AsSelect().Operand()); outer != "" {
			return outer + "." + e.AsSelect().FieldName()
		}
	}
	return e.AsIdent()
}

func (r *renamer) rename(e ast.Expr, name string) {
	slot, t := r.slot(name)
	variable := "_" + strconv.Itoa(slot)
	if !r.declared[slot] {
		r.declared[slot], r.variables = true, append(r.variables, cel.Variable(variable, t))
	}
	e.SetKindCase(ast.NewExprFactory().NewIdent(e.ID(), variable))
}

// slots are the values of one line.
type slots []ref.Val

// ResolveName implements interpreter.Activation.
func (s *slots) ResolveName(variable string) (any, bool) {
	slot, err := strconv.Atoi(strings.TrimPrefix(variable, "_"))
	if err != nil {
		return nil, false
	}
	return (*s)[slot], true
}

// Parent implements interpreter.Activation.
func (*slots) Parent() interpreter.Activation { return nil }

func (f formula) eval(s *slots) ref.Val {
	out, _, err := f.program.Eval(s)
	if err != nil {
		return types.WrapErr(err)
	}
	return out
}
