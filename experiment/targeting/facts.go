package targeting

import (
	"fmt"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"

	"github.com/xpd-platform/xpd/experiment"
)

// Every input of a rule is a CEL variable whose name has one of these prefixes. An attribute can therefore have any
// name, even one that is reserved in CEL.
const (
	varAttribute = 'a' // the value of an attribute
	varCondition = 'c' // the value of an attribute that must be a boolean
	varPresence  = 'p' // whether an attribute is present
	varSegment   = 's' // whether the unit is in a segment
	varUnit      = 'u' // the unit's ID or type
)

func variableName(prefix byte, name string) string { return string(prefix) + ":" + name }

// activation resolves the variables of a rule from experiment.Facts: the unit, its attributes and its segments.
type activation struct{ experiment.Facts }

var _ interpreter.Activation = (*activation)(nil)

// Parent implements interpreter.Activation. There is no enclosing scope.
func (*activation) Parent() interpreter.Activation { return nil }

// ResolveName returns the value of a variable, or a CEL error value if the facts do not provide it.
func (f *activation) ResolveName(variable string) (any, bool) {
	if len(variable) < 2 || variable[1] != ':' {
		return nil, false
	}
	name := variable[2:]
	switch variable[0] {
	case varAttribute:
		if v, ok := f.Attribute(name); ok {
			return v, true
		}
		return types.WrapErr(missingAttribute(name)), true
	case varCondition:
		return f.resolveCondition(name), true
	case varPresence:
		_, ok := f.Attribute(name)
		return ok, true
	case varSegment:
		return f.resolveSegment(name), true
	case varUnit:
		if name == "id" {
			return f.Unit.ID, true
		}
		return f.Unit.Type, true
	}
	return nil, false
}

func (f *activation) resolveCondition(name string) any {
	v, ok := f.Attribute(name)
	if !ok {
		return types.WrapErr(missingAttribute(name))
	}
	if _, ok := v.(bool); !ok {
		return types.WrapErr(evalErrorf("the attribute %s must be a boolean, but is %s in this request", name, kindName(types.DefaultTypeAdapter.NativeToValue(v))))
	}
	return v
}

func (f *activation) resolveSegment(name string) any {
	if f.InSegment == nil {
		return types.WrapErr(evalErrorf("cannot evaluate the segment %s, because segments are not available in this context", name))
	}
	in, err := f.InSegment(name)
	if err != nil {
		return types.WrapErr(evalErrorf("cannot evaluate the segment %s: %w", name, err))
	}
	return in
}

// evalError says why a rule cannot be evaluated for the given facts.
type evalError struct{ error }

func (e *evalError) Unwrap() error { return e.error }

func evalErrorf(format string, args ...any) *evalError {
	return &evalError{fmt.Errorf(format, args...)}
}

func missingAttribute(name string) *evalError {
	return evalErrorf("the attribute %s is missing from the request", name)
}
