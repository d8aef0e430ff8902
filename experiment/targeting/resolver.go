package targeting

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// resolver collects the attributes and segments that a rule uses, and rewrites them to CEL variables. It stops at the
// first unsupported construct.
type resolver struct {
	factory ast.ExprFactory
	info    *ast.SourceInfo

	attributes, segments map[string]bool // the names that the rule uses

	variables map[string]*cel.Type
	locals    []string // the variables of the enclosing comprehensions
	patterns  patternSizes
	costly    bool // the evaluation cost is not bounded by the length of the text
}

// resolveNames rewrites the attributes and segments in tree to CEL variables, in place, and returns the resolver with what it found.
func resolveNames(tree *ast.AST) (*resolver, error) {
	n := &resolver{
		factory: ast.NewExprFactory(), info: tree.SourceInfo(),
		attributes: map[string]bool{}, segments: map[string]bool{}, variables: map[string]*cel.Type{}, patterns: patternSizes{},
	}
	if err := n.visit(tree.Expr()); err != nil {
		return nil, err
	}
	n.requireBool(tree.Expr())
	return n, nil
}

func (n *resolver) declarations() []cel.EnvOption {
	options := make([]cel.EnvOption, 0, len(n.variables))
	for name, t := range n.variables {
		options = append(options, cel.Variable(name, t))
	}
	return options
}

func (n *resolver) visit(e ast.Expr) error {
	switch e.Kind() {
	case ast.IdentKind:
		return n.visitIdent(e)
	case ast.SelectKind:
		return n.visitSelect(e)
	case ast.CallKind:
		return n.visitCall(e)
	case ast.ListKind:
		return n.visitAll(e.AsList().Elements()...)
	case ast.ComprehensionKind:
		return n.visitComprehension(e.AsComprehension())
	case ast.LiteralKind:
		if e.AsLiteral() == types.NullValue {
			return n.fail(e, "rules do not support null", absentHint)
		}
		return nil
	case ast.MapKind, ast.StructKind, ast.UnspecifiedExprKind:
	}
	return n.fail(e, "rules do not support maps or objects in { }", `write a list in [ ]`)
}

func (n *resolver) visitAll(exprs ...ast.Expr) error {
	for _, e := range exprs {
		if err := n.visit(e); err != nil {
			return err
		}
	}
	return nil
}

// visitComprehension visits the expansion of the macro all, exists or exists_one.
func (n *resolver) visitComprehension(c ast.ComprehensionExpr) error {
	n.costly = true
	if err := n.visitAll(c.IterRange(), c.AccuInit()); err != nil {
		return err
	}
	outer := len(n.locals)
	n.locals = append(n.locals, c.IterVar(), c.AccuVar())
	err := n.visitAll(c.LoopCondition(), c.LoopStep(), c.Result())
	n.locals = n.locals[:outer]
	return err
}

func (n *resolver) visitIdent(e ast.Expr) error {
	name := e.AsIdent()
	switch {
	case slices.Contains(n.locals, name):
		return nil
	case name == "attributes":
		return n.fail(e, "attributes cannot be used without a name", `write attributes["app-version"] for a value, or "app-version" in attributes`)
	case name == "unit":
		return n.fail(e, "unit cannot be used without a field", "write unit.id or unit.type")
	}
	if hint, ok := foreignLiterals[name]; ok {
		return n.fail(e, name+" is not a valid literal", hint)
	}
	n.replaceWithVariable(e, varAttribute, name)
	return nil
}

// foreignLiterals maps literals of other languages, which would otherwise be read as attribute names, to a hint.
var foreignLiterals = map[string]string{ //nolint:gochecknoglobals // a constant table
	"True": "write true", "TRUE": "write true", "False": "write false", "FALSE": "write false",
	"None": absentHint, "Null": absentHint, "NULL": absentHint, "nil": absentHint, "undefined": absentHint,
}

const absentHint = `write !("country" in attributes) to test whether an attribute is missing`

func (n *resolver) visitSelect(e ast.Expr) error {
	s := e.AsSelect()
	field := s.FieldName()
	switch {
	case n.isBuiltin(s.Operand(), "attributes"):
		n.replaceWithVariable(e, varAttribute, field)
		return nil
	case n.isBuiltin(s.Operand(), "unit") && (field == "id" || field == "type"):
		n.replaceWithVariable(e, varUnit, field)
		return nil
	case n.isBuiltin(s.Operand(), "unit"):
		return n.fail(e, "unit has no field "+field, "write unit.id or unit.type, or "+field+" for an attribute")
	}
	if path, ok := dottedPath(e); ok {
		return n.fail(e, "attributes have no nested fields", fmt.Sprintf("write attributes[%q] if the attribute's name contains a dot", path))
	}
	return n.fail(e, "cannot select the field "+field+", because the expression has no fields", "")
}

// isBuiltin reports whether e is the built-in identifier name, and no loop variable shadows it.
func (n *resolver) isBuiltin(e ast.Expr, name string) bool {
	return e.Kind() == ast.IdentKind && e.AsIdent() == name && !slices.Contains(n.locals, name)
}

// dottedPath returns a selector chain such as a.b.c as text.
func dottedPath(e ast.Expr) (string, bool) {
	switch e.Kind() { //nolint:exhaustive // nothing else is a name
	case ast.IdentKind:
		return e.AsIdent(), true
	case ast.SelectKind:
		path, ok := dottedPath(e.AsSelect().Operand())
		return path + "." + e.AsSelect().FieldName(), ok
	default:
		return "", false
	}
}

func (n *resolver) visitCall(e ast.Expr) error {
	call := e.AsCall()
	name, args := call.FunctionName(), call.Args()
	switch {
	case name == operators.Index && n.isBuiltin(args[0], "attributes"):
		return n.visitNamed(e, args[1], varAttribute)
	case name == operators.In && n.isBuiltin(args[1], "attributes"):
		return n.visitNamed(e, args[0], varPresence)
	case name == "segment" && !call.IsMemberFunction() && len(args) == 1:
		return n.visitNamed(e, args[0], varSegment)
	}
	if err := n.checkFunction(e); err != nil {
		return err
	}
	if call.IsMemberFunction() {
		if err := n.visit(call.Target()); err != nil {
			return err
		}
	}
	if err := n.visitAll(args...); err != nil {
		return err
	}
	switch name {
	case operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot:
		for _, arg := range args {
			n.requireBool(arg)
		}
	case operators.Conditional:
		n.requireBool(args[0])
	case "matches":
		return n.checkPattern(args[len(args)-1])
	case "duration", "timestamp", "version":
		return n.checkConstant(name, args)
	}
	return nil
}

// visitNamed replaces e with a variable that has the given prefix. The argument quoted must be a string literal with the name.
func (n *resolver) visitNamed(e, quoted ast.Expr, prefix byte) error {
	name, ok := stringLiteral(quoted)
	if !ok {
		kind := "attribute"
		if prefix == varSegment {
			kind = "segment"
		}
		return n.fail(quoted, fmt.Sprintf("the name of the %s must be a string literal in quotes", kind),
			`write the name as in segment("staff") or attributes["app-version"]`)
	}
	n.replaceWithVariable(e, prefix, name)
	return nil
}

// replaceWithVariable rewrites e to the variable with the given prefix and name, and declares that variable.
func (n *resolver) replaceWithVariable(e ast.Expr, prefix byte, name string) {
	switch prefix {
	case varSegment:
		n.segments[name] = true
	case varAttribute, varPresence:
		n.attributes[name] = true
	}
	t := cel.BoolType
	switch prefix {
	case varAttribute:
		t = cel.DynType
	case varUnit:
		t = cel.StringType
	}
	v := variableName(prefix, name)
	n.variables[v] = t
	e.SetKindCase(n.factory.NewIdent(e.ID(), v))
}

// requireBool marks the attributes that e uses as a condition, so that they must be booleans.
func (n *resolver) requireBool(e ast.Expr) {
	switch e.Kind() { //nolint:exhaustive // no other kind passes an attribute's value through
	case ast.IdentKind:
		if name, ok := strings.CutPrefix(e.AsIdent(), variableName(varAttribute, "")); ok {
			n.replaceWithVariable(e, varCondition, name)
		}
	case ast.CallKind:
		if call := e.AsCall(); call.FunctionName() == operators.Conditional {
			n.requireBool(call.Args()[1])
			n.requireBool(call.Args()[2])
		}
	default:
	}
}

// checkConstant returns an error if the function duration, timestamp or version has an invalid string literal as its argument.
func (n *resolver) checkConstant(function string, args []ast.Expr) error {
	if len(args) != 1 {
		return nil // CEL's type checker reports this.
	}
	text, ok := stringLiteral(args[0])
	if !ok {
		return nil
	}
	var err error
	switch function {
	case "duration":
		if _, err = time.ParseDuration(text); err != nil {
			err = evalErrorf("invalid duration %q: expected a value such as 24h or 1h30m", text)
		}
	case "timestamp":
		_, err = parseTime(text)
	case "version":
		_, err = versionKey(text)
	}
	if err != nil {
		return n.fail(args[0], err.Error(), "")
	}
	return nil
}

func stringLiteral(e ast.Expr) (string, bool) {
	if e.Kind() != ast.LiteralKind {
		return "", false
	}
	text, ok := e.AsLiteral().(types.String)
	return string(text), ok
}

// fail returns an *Error at the position of e.
func (n *resolver) fail(e ast.Expr, problem, hint string) error {
	at := n.info.GetStartLocation(e.ID())
	return &Error{Line: at.Line(), Column: at.Column() + 1, Problem: problem, Hint: hint}
}
