package targeting

import (
	"fmt"
	"regexp"
	"strings"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"
)

// strictComparisons replaces CEL's comparisons with versions that fail on mismatched types. In CEL, 18 == "18" is
// false, so a rule with superfluous quotes would silently exclude every unit. The function also compiles the pattern of
// matches, and evaluates conversions of constants such as version("2.10"), so that neither is repeated for each request.
func strictComparisons(node interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := node.(interpreter.InterpretableCall)
	if !ok || len(call.Args()) == 0 {
		return node, nil
	}
	args := call.Args()
	last, isConstant := args[len(args)-1].(interpreter.InterpretableConst)
	b := comparison{call: call, left: args[0], right: args[len(args)-1]}
	switch call.Function() {
	case operators.Equals, operators.NotEquals:
		b.compare = compareEqual(call.Function() == operators.Equals)
	case operators.Less:
		b.compare = compareOrdered(func(sign types.Int) bool { return sign < 0 })
	case operators.LessEquals:
		b.compare = compareOrdered(func(sign types.Int) bool { return sign <= 0 })
	case operators.Greater:
		b.compare = compareOrdered(func(sign types.Int) bool { return sign > 0 })
	case operators.GreaterEquals:
		b.compare = compareOrdered(func(sign types.Int) bool { return sign >= 0 })
	case operators.In:
		b.compare = inList
		if isConstant {
			b.compare = inConstantList(last.Value())
		}
	case "matches":
		pattern, err := regexp.Compile(string(last.Value().(types.String)))
		if err != nil {
			return nil, err
		}
		b.compare = matchPattern(pattern)
	case "duration", "lowerAscii", "timestamp", "version":
		if !isConstant {
			return node, nil
		}
		v := call.Eval(interpreter.EmptyActivation())
		if err, ok := v.(*types.Err); ok {
			return nil, err
		}
		return interpreter.NewConstValue(call.ID(), v), nil
	default:
		return node, nil
	}
	return &b, nil
}

// comparison compares two values, and propagates an error in either operand. Its compare function returns nil for
// values that cannot be compared.
type comparison struct {
	call        interpreter.InterpretableCall
	left, right interpreter.InterpretableV2
	compare     func(l, r ref.Val) ref.Val
}

func (b *comparison) ID() int64 { return b.call.ID() }

func (b *comparison) Eval(vars interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(vars, b.Exec)
}

func (b *comparison) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	l := b.left.Exec(frame)
	if types.IsError(l) {
		return l
	}
	r := b.right.Exec(frame)
	if types.IsError(r) {
		return r
	}
	out := b.compare(l, r)
	if out == nil {
		return types.WrapErr(evalErrorf("cannot compare %s with %s", describeOperand(b.left, l), describeOperand(b.right, r)))
	}
	if costs := frame.CostTracker(); costs != nil {
		costs.EvalBinary(frame, b.ID(), b.call, l, r, out)
	}
	return out
}

// compareEqual returns the comparison == if wantEqual is set, and != otherwise.
func compareEqual(wantEqual bool) func(l, r ref.Val) ref.Val {
	return func(l, r ref.Val) ref.Val {
		same := types.Equal(l, r) == types.True
		if !same && kindName(l) != kindName(r) {
			return nil
		}
		return types.Bool(same == wantEqual)
	}
}

// compareOrdered returns an ordering comparison. accepts receives -1, 0 or 1 if the left value is smaller, equal or larger.
func compareOrdered(accepts func(sign types.Int) bool) func(l, r ref.Val) ref.Val {
	return func(l, r ref.Val) ref.Val {
		comparer, ok := l.(traits.Comparer)
		if !ok {
			return nil
		}
		sign, ok := comparer.Compare(r).(types.Int)
		if !ok {
			return nil
		}
		return types.Bool(accepts(sign))
	}
}

// inList reports whether l is an element of r. It returns nil for a non-empty list without any element of the kind of
// l, which is probably a mistake.
func inList(l, r ref.Val) ref.Val {
	list, ok := r.(traits.Lister)
	if !ok {
		return nil
	}
	hasSameKind := list.Size() == types.IntZero
	for it := list.Iterator(); it.HasNext() == types.True; {
		element := it.Next()
		if types.Equal(l, element) == types.True {
			return types.True
		}
		hasSameKind = hasSameKind || kindName(l) == kindName(element)
	}
	if !hasSameKind {
		return nil
	}
	return types.False
}

// inConstantList is inList for a list literal. It uses a set if all elements are strings, because such lists are often
// long.
func inConstantList(list ref.Val) func(l, r ref.Val) ref.Val {
	lister, ok := list.(traits.Lister)
	if !ok {
		return inList
	}
	texts := map[types.String]bool{}
	for it := lister.Iterator(); it.HasNext() == types.True; {
		text, ok := it.Next().(types.String)
		if !ok {
			return inList
		}
		texts[text] = true
	}
	return func(l, r ref.Val) ref.Val {
		if text, ok := l.(types.String); ok {
			return types.Bool(texts[text])
		}
		return inList(l, r)
	}
}

func matchPattern(pattern *regexp.Regexp) func(l, r ref.Val) ref.Val {
	return func(l, _ ref.Val) ref.Val {
		text, ok := l.(types.String)
		if !ok {
			return nil
		}
		return types.Bool(pattern.MatchString(string(text)))
	}
}

// describeOperand returns the kind of v and, if v came from an attribute, the attribute's name.
func describeOperand(node interpreter.InterpretableV2, v ref.Val) string {
	if source, ok := node.(interpreter.InterpretableAttribute); ok {
		if named, ok := source.Attr().(interpreter.NamespacedAttribute); ok {
			if name, ok := strings.CutPrefix(named.CandidateVariableNames()[0], variableName(varAttribute, "")); ok {
				return fmt.Sprintf("the attribute %s (%s in this request)", name, kindName(v))
			}
		}
	}
	return kindName(v)
}

// kindName returns the kind of a value in words. All numeric types are one kind.
func kindName(v ref.Val) string {
	switch v.(type) {
	case types.String:
		return "a string"
	case types.Bool:
		return "a boolean"
	case types.Int, types.Uint, types.Double:
		return "a number"
	case types.Bytes:
		return "a version"
	case types.Timestamp:
		return "a timestamp"
	case types.Duration:
		return "a duration"
	case traits.Lister:
		return "a list"
	default:
		return "a value of an unsupported type"
	}
}
