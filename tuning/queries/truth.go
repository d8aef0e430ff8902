package queries

import "slices"

// truth is a value of SQL's three-valued logic.
type truth uint8

const (
	yes truth = iota
	no
	null
)

func truthOf(b bool) truth {
	if b {
		return yes
	}
	return no
}

// truthTable holds the result of an expression on one boolean column when the column is true, false and NULL.
type truthTable [3]truth

// The truth tables of x and NOT x. PostgreSQL normalizes the equivalent forms of these two expressions itself.
var (
	identityTable = truthTable{yes, no, null} //nolint:gochecknoglobals // constant
	negationTable = truthTable{no, yes, null} //nolint:gochecknoglobals // constant
)

// matches reports whether the expression, as a WHERE clause, selects rows whose column is v.
func (t truthTable) matches(v truth) bool { return t[v] == yes }

func (t truthTable) mapResults(f func(truth) truth) truthTable {
	return truthTable{f(t[yes]), f(t[no]), f(t[null])}
}

// parseBoolean parses an expression on one boolean column. It returns the truth table and the column.
func parseBoolean(all []token) (truthTable, string, bool) {
	all = stripParens(all)
	if name := columnName(all); name != "" && len(stripCast(all)) == len(all) && !isTruthWord(all[len(all)-1]) {
		return identityTable, name, true
	}
	switch n := len(all); {
	case n < 2: //nolint:mnd // too short to be a condition on a column
		return truthTable{}, "", false
	case all[0].is("NOT"):
		t, name, ok := parseBoolean(all[1:])
		return t.mapResults(not), name, ok
	case all[0].is("COALESCE") && n > 5 && findClosingParen(all[1:]) == n-2 && all[n-3].text == "," && isTruthWord(all[n-2]): //nolint:mnd // the tokens of the COALESCE call itself
		t, name, ok := parseBoolean(all[2 : n-3])
		otherwise := truthOf(all[n-2].is("true"))
		return t.mapResults(func(v truth) truth {
			if v == null {
				return otherwise
			}
			return v
		}), name, ok
	}
	return parseBooleanTest(all)
}

func isTruthWord(t token) bool {
	return t.is("true") || t.is("false") || t.is("null") || t.is("unknown")
}

func not(v truth) truth {
	switch v {
	case yes:
		return no
	case no:
		return yes
	case null:
	}
	return null
}

// parseBooleanTest parses tests such as x IS NOT TRUE, and comparisons with true and false.
func parseBooleanTest(all []token) (truthTable, string, bool) {
	last := len(all) - 1
	word := all[last]
	if !isTruthWord(word) {
		return truthTable{}, "", false
	}
	want := null
	switch {
	case word.is("true"):
		want = yes
	case word.is("false"):
		want = no
	}
	how := all[last-1]
	rest := all[:last-1]
	is := func(v truth) truth { return truthOf(v == want) }
	equals := func(v truth) truth {
		if v == null || want == null {
			return null
		}
		return is(v)
	}
	var apply func(truth) truth
	switch {
	case how.is("IS"):
		apply = is
	case how.is("NOT") && len(rest) > 0 && rest[len(rest)-1].is("IS"):
		apply, rest = func(v truth) truth { return not(is(v)) }, rest[:len(rest)-1]
	case how.text == "=":
		apply = equals
	case how.text == "<>":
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
