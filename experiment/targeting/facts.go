package targeting

import (
	"fmt"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"

	"github.com/xpd-platform/xpd/experiment"
)

// Everything that a rule asks of its facts is a variable whose name begins with one of
// these. An attribute can thus have any name, also one that means something in CEL.
const (
	attribute = 'a' // its value
	condition = 'c' // its value, which has to be true or false
	presence  = 'p' // whether there is one
	segment   = 's' // whether the unit is in it
	unit      = 'u' // id or type
)

func variable(what byte, name string) string { return string(what) + ":" + name }

// facts answers what a rule asks.
type facts struct{ experiment.Facts }

var _ interpreter.Activation = (*facts)(nil)

// Parent is there for CEL: nothing surrounds the facts.
func (*facts) Parent() interpreter.Activation { return nil }

// ResolveName returns the value of a variable, or the error that there is none.
func (f *facts) ResolveName(variable string) (any, bool) {
	if len(variable) < 2 || variable[1] != ':' {
		return nil, false
	}
	name := variable[2:]
	switch variable[0] {
	case attribute:
		if v, ok := f.Attribute(name); ok {
			return v, true
		}
		return types.WrapErr(missing(name)), true
	case condition:
		return f.condition(name), true
	case presence:
		_, ok := f.Attribute(name)
		return ok, true
	case segment:
		return f.segment(name), true
	case unit:
		if name == "id" {
			return f.Unit.ID, true
		}
		return f.Unit.Type, true
	}
	return nil, false
}

func (f *facts) condition(name string) any {
	v, ok := f.Attribute(name)
	if !ok {
		return types.WrapErr(missing(name))
	}
	if _, ok := v.(bool); !ok {
		return types.WrapErr(unclear("needs true or false as the attribute %s, which is %s in this request", name, kind(types.DefaultTypeAdapter.NativeToValue(v))))
	}
	return v
}

func (f *facts) segment(name string) any {
	if f.InSegment == nil {
		return types.WrapErr(unclear("needs the segment %s, and there are no segments here", name))
	}
	in, err := f.InSegment(name)
	if err != nil {
		return types.WrapErr(unclear("needs the segment %s: %w", name, err))
	}
	return in
}

// factsError says why facts do not tell whether a rule holds.
type factsError struct{ error }

func (e *factsError) Unwrap() error { return e.error }

func unclear(format string, args ...any) *factsError {
	return &factsError{fmt.Errorf(format, args...)}
}

func missing(name string) *factsError {
	return unclear("needs the attribute %s, which the request does not have", name)
}
