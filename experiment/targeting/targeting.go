// Package targeting compiles the targeting rules that define the audience of an experiment, such as
//
//	country == "DE" && version(app) >= version("2.10") && !segment("staff")
//
// The language is CEL without maps, messages and null. Identifiers are attributes of the request and need no
// declaration. Unlike in CEL, comparing an attribute with a value of another kind is an error, because a result of
// false would silently exclude every unit.
//
// A rule depends only on the unit, its attributes and its segments. It has no clock, random numbers or time zone, so
// every node gets the same result.
package targeting

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"

	"github.com/xpd-platform/xpd/experiment"
)

const (
	maxBytes = 4096 // the maximum length of a rule

	// maxCost limits the evaluation of a rule that iterates over lists or matches patterns. It is in CEL cost units,
	// each a few nanoseconds. The cost of other rules is bounded by the length of their text.
	maxCost = 100_000
)

// Rule is a compiled rule. It is safe for concurrent use.
type Rule struct {
	program              cel.Program
	attributes, segments []string
}

// Compile compiles a rule. It returns an *Error for an invalid rule.
func Compile(text string) (*Rule, error) {
	if len(text) > maxBytes {
		return nil, &Error{
			Line: 1, Column: 1, Hint: `save a part of the rule as a segment and write segment("name")`,
			Problem: fmt.Sprintf("the rule has %d bytes, but the limit is %d", len(text), maxBytes),
		}
	}
	env, err := baseEnv()
	if err != nil {
		return nil, fmt.Errorf("cannot create the CEL environment for targeting rules: %w", err)
	}
	tree, issues := env.Parse(text)
	if len(issues.Errors()) > 0 {
		return nil, syntaxError(text, issues.Errors())
	}
	names, err := resolveNames(tree.NativeRep())
	if err != nil {
		return nil, err
	}
	env, err = env.Extend(names.declarations()...)
	if err != nil {
		return nil, fmt.Errorf("cannot declare the variables of a targeting rule: %w", err)
	}
	tree, issues = env.Check(tree)
	if len(issues.Errors()) > 0 {
		return nil, typeError(issues.Errors()[0])
	}
	if err := checkTypes(tree.NativeRep()); err != nil {
		return nil, err
	}
	options := []cel.ProgramOption{cel.CustomDecoratorV2(strictComparisons), cel.EvalOptions(cel.OptOptimize)}
	if names.costly {
		options = append(options, cel.CostTracking(names.patterns), cel.CostLimit(maxCost))
	}
	program, err := env.Program(tree, options...)
	if err != nil {
		return nil, &Error{Line: 1, Column: 1, Problem: err.Error()}
	}
	return &Rule{
		program:    program,
		attributes: slices.Sorted(maps.Keys(names.attributes)),
		segments:   slices.Sorted(maps.Keys(names.segments)),
	}, nil
}

// Attributes returns the sorted names of the attributes that the rule uses.
func (r *Rule) Attributes() []string { return slices.Clone(r.attributes) }

// Segments returns the sorted names of the segments that the rule uses.
func (r *Rule) Segments() []string { return slices.Clone(r.segments) }

// Match reports whether f, which is a unit with its attributes and segments, matches the rule. It returns an error if the rule
// cannot be evaluated, usually because an attribute is missing, which the error names.
func (r *Rule) Match(f experiment.Facts) (bool, error) {
	out, _, err := r.program.Eval(&activation{f})
	if err != nil {
		return false, translateEvalError(err)
	}
	matches, ok := out.(types.Bool)
	if !ok {
		return false, evalErrorf("the rule's result is %s, but must be a boolean", kindName(out))
	}
	return bool(matches), nil
}

// translateEvalError unwraps this package's errors from CEL's wrapper, and rewords CEL's own errors.
func translateEvalError(err error) error {
	if own, ok := errors.AsType[*evalError](err); ok {
		return own
	}
	if stopped, ok := errors.AsType[interpreter.EvalCancelledError](err); ok && stopped.Cause == interpreter.CostLimitExceeded {
		return evalErrorf("the rule exceeds the evaluation cost limit with the lists or strings of this request")
	}
	return evalErrorf("the evaluation failed for this request: %w", err)
}

// Rules returns Compile with the signature that stores expect.
func Rules() func(text string) (experiment.Rule, error) {
	return func(text string) (experiment.Rule, error) {
		r, err := Compile(text)
		if err != nil {
			return nil, err
		}
		return r, nil
	}
}
