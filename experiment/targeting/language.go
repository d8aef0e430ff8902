package targeting

import (
	"strings"
	"sync"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/env"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// functions maps each function that a rule may call to an example of its usage.
var functions = map[string]string{ //nolint:gochecknoglobals // a constant table
	"all":        `tags.all(tag, tag != "x")`,
	"contains":   `email.contains("x")`,
	"double":     `double(price)`,
	"duration":   `duration("24h")`,
	"endsWith":   `email.endsWith("x")`,
	"exists":     `tags.exists(tag, tag == "x")`,
	"exists_one": `tags.exists_one(tag, tag == "x")`,
	"int":        `int(age)`,
	"lowerAscii": `email.lowerAscii()`,
	"matches":    `email.matches("x")`,
	"segment":    `segment("x")`,
	"size":       `size(tags)`,
	"startsWith": `email.startsWith("x")`,
	"string":     `string(age)`,
	"timestamp":  `timestamp("2026-01-31")`,
	"version":    `version("2.10")`,
}

// baseEnv returns the CEL environment of all rules, without the variables of any one rule. It is shared, because
// creating it takes longer than compiling a rule.
var baseEnv = sync.OnceValues(func() (*cel.Env, error) { //nolint:gochecknoglobals // set once, never changed
	// CEL labels an unlabeled error with the node where it occurred, even this error, which all programs share.
	// Labeling it in advance avoids a data race.
	types.LabelErrNode(-1, types.NoSuchOverloadErr())

	var standard []*env.Function
	for _, name := range []string{
		operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot, operators.Conditional, operators.NotStrictlyFalse,
		operators.Equals, operators.NotEquals, operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals,
		operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Modulo, operators.Negate,
		operators.In, operators.Index,
		"contains", "double", "duration", "endsWith", "int", "matches", "size", "startsWith", "string",
	} {
		standard = append(standard, &env.Function{Name: name})
	}
	stringArg, dynArg := []*cel.Type{cel.StringType}, []*cel.Type{cel.DynType}
	return cel.NewCustomEnv(
		cel.StdLib(cel.StdLibSubset(&env.LibrarySubset{
			IncludeMacros:    []string{operators.All, operators.Exists, operators.ExistsOne},
			IncludeFunctions: standard,
		})),
		cel.CrossTypeNumericComparisons(true),
		cel.Function("lowerAscii", cel.MemberOverload("lower_ascii", stringArg, cel.StringType, cel.UnaryBinding(lowerASCII))),
		cel.Function("timestamp", cel.Overload("to_timestamp", dynArg, cel.TimestampType, cel.UnaryBinding(toTimestamp))),
		// Versions are bytes, which CEL already knows how to compare.
		cel.Function("version", cel.Overload("to_version", dynArg, cel.BytesType, cel.UnaryBinding(toVersion))),
	)
})

func lowerASCII(v ref.Val) ref.Val {
	text, ok := v.(types.String)
	if !ok {
		return types.WrapErr(evalErrorf("the function lowerAscii requires a string, but got %s", kindName(v)))
	}
	return types.String(strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, string(text)))
}

func toTimestamp(v ref.Val) ref.Val {
	switch v := v.(type) {
	case types.Timestamp:
		return v
	case types.String:
		t, err := parseTime(string(v))
		if err != nil {
			return types.WrapErr(err)
		}
		return types.Timestamp{Time: t}
	default:
		return types.WrapErr(evalErrorf(`the function timestamp requires a string such as "2026-01-31", but got %s`, kindName(v)))
	}
}

// parseTime parses an RFC 3339 time, or a date, which means midnight UTC.
func parseTime(text string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			return t.UTC(), nil
		}
	}
	return time.Time{}, evalErrorf(`invalid timestamp %q: expected a value such as 2026-01-31 or 2026-01-31T08:00:00Z`, text)
}

func toVersion(v ref.Val) ref.Val {
	switch v := v.(type) {
	case types.Bytes:
		return v
	case types.String:
		key, err := versionKey(string(v))
		if err != nil {
			return types.WrapErr(err)
		}
		return key
	default: // Numbers are rejected too, because 2.10 and 2.1 are the same number.
		return types.WrapErr(evalErrorf(`the function version requires a string such as "2.10", but got %s`, kindName(v)))
	}
}
