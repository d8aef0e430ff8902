package queries

import "slices"

// truth is a value of SQL's three-valued logic.
type truth uint8

// The values are SQL's TRUE, FALSE and NULL. They also index a truthTable.
const (
	sqlTrue truth = iota
	sqlFalse
	sqlNull
)

func truthOf(b bool) truth {
	if b {
		return sqlTrue
	}
	return sqlFalse
}

// truthTable holds the result of an expression on one boolean column when the column is true, false and NULL.
type truthTable [3]truth

// The truth tables of x and NOT x. PostgreSQL normalizes the equivalent forms of these two expressions itself.
var (
	identityTable = truthTable{sqlTrue, sqlFalse, sqlNull} //nolint:gochecknoglobals // constant
	negationTable = truthTable{sqlFalse, sqlTrue, sqlNull} //nolint:gochecknoglobals // constant
)

// matches reports whether the expression, as a WHERE clause, selects rows whose column is v.
func (t truthTable) matches(v truth) bool { return t[v] == sqlTrue }

func (t truthTable) mapResults(f func(truth) truth) truthTable {
	return truthTable{f(t[sqlTrue]), f(t[sqlFalse]), f(t[sqlNull])}
}

// parseBoolean parses an expression on one boolean column. It returns the truth table, the column, and whether the
// expression has such a form.
func parseBoolean(tokens []token) (truthTable, string, bool) {
	tokens = stripParens(tokens)
	if name := columnName(tokens); name != "" && len(stripCast(tokens)) == len(tokens) && !isTruthWord(tokens[len(tokens)-1]) {
		return identityTable, name, true
	}
	switch n := len(tokens); {
	case n < 2: //nolint:mnd // too short to be a condition on a column
		return truthTable{}, "", false
	case tokens[0].is("NOT"):
		t, name, ok := parseBoolean(tokens[1:])
		return t.mapResults(not), name, ok
	case isCoalesceWithConstant(tokens):
		t, name, ok := parseBoolean(tokens[2 : n-3])
		otherwise := truthOf(tokens[n-2].is("true"))
		return t.mapResults(func(v truth) truth {
			if v == sqlNull {
				return otherwise
			}
			return v
		}), name, ok
	}
	return parseBooleanTest(tokens)
}

// isCoalesceWithConstant reports whether tokens have the form COALESCE(expression, constant), where the constant is a
// truth value.
func isCoalesceWithConstant(tokens []token) bool {
	const callTokens = 5 // COALESCE, two parentheses, the comma and the constant
	n := len(tokens)
	isCall := tokens[0].is("COALESCE") && n > callTokens && findClosingParen(tokens[1:]) == n-2
	return isCall && tokens[n-3].text == "," && isTruthWord(tokens[n-2])
}

func isTruthWord(t token) bool {
	return t.is("true") || t.is("false") || t.is("null") || t.is("unknown")
}

func not(v truth) truth {
	switch v {
	case sqlTrue:
		return sqlFalse
	case sqlFalse:
		return sqlTrue
	case sqlNull:
	}
	return sqlNull
}

// parseBooleanTest parses tests such as x IS NOT TRUE, and comparisons with true and false.
func parseBooleanTest(tokens []token) (truthTable, string, bool) {
	last := len(tokens) - 1
	word := tokens[last]
	if !isTruthWord(word) {
		return truthTable{}, "", false
	}
	want := sqlNull
	switch {
	case word.is("true"):
		want = sqlTrue
	case word.is("false"):
		want = sqlFalse
	}
	operator := tokens[last-1]
	rest := tokens[:last-1]
	is := func(v truth) truth { return truthOf(v == want) }
	equals := func(v truth) truth {
		if v == sqlNull || want == sqlNull {
			return sqlNull
		}
		return is(v)
	}
	var apply func(truth) truth
	switch {
	case operator.is("IS"):
		apply = is
	case operator.is("NOT") && len(rest) > 0 && rest[len(rest)-1].is("IS"):
		apply, rest = func(v truth) truth { return not(is(v)) }, rest[:len(rest)-1]
	case operator.text == "=":
		apply = equals
	case operator.text == "<>":
		apply = func(v truth) truth { return not(equals(v)) }
	default:
		return truthTable{}, "", false
	}
	t, name, ok := parseBoolean(rest)
	return t.mapResults(apply), name, ok
}

// selectSameRows reports whether a and b select the same rows, if the column holds only the given values.
func selectSameRows(a, b truthTable, values ...truth) bool {
	return !slices.ContainsFunc(values, func(v truth) bool { return a.matches(v) != b.matches(v) })
}

// implies reports whether b selects every row that a selects, if the column holds only the given values.
func implies(a, b truthTable, values ...truth) bool {
	return !slices.ContainsFunc(values, func(v truth) bool { return a.matches(v) && !b.matches(v) })
}
