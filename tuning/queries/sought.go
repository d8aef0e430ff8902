package queries

import (
	"cmp"
	"slices"
	"strings"
)

// key is what a condition looks rows up by: a column, or an expression over one.
type key struct {
	column     string
	expression string // as an index would have it; "": the column itself
	equal      bool   // else a range
}

// sql returns the key as CREATE INDEX takes it.
func (k key) sql() string {
	if k.expression != "" {
		return "(" + k.expression + ")"
	}
	return identifier(k.column)
}

// sought returns the keys that an index for a scan begins with: those with one value or a list,
// of which the most different ones tell rows apart best, and then one with a range.
func (t Table) sought(s Scan) []key {
	const enough = 2
	var equal, ranges []key
	for _, sql := range s.Conditions {
		switch k, ok := t.keyOf(conditions(sql)[0], s.Alias); {
		case !ok:
		case k.equal:
			equal = append(equal, k)
		default:
			ranges = append(ranges, k)
		}
	}
	slices.SortStableFunc(equal, func(a, b key) int {
		return cmp.Compare(slices.Index(t.Distinct, a.column), slices.Index(t.Distinct, b.column))
	})
	equal = slices.Compact(equal)
	equal = equal[:min(len(equal), enough)]
	return append(equal, ranges[:min(len(ranges), enough-len(equal), 1)]...)
}

// keyOf reads a condition that compares something of a row with what is the same for all rows.
func (t Table) keyOf(c condition, alias string) (key, bool) {
	left, operator, right := c.sides()
	if len(left) == 0 || len(right) == 0 || right[0].is("ALL") || slices.ContainsFunc(c.tokens, func(t token) bool { return t.is("SubPlan") }) {
		return key{}, false
	}
	if len(ownColumns(left, alias)) == 0 && !right[0].is("ANY") {
		left, right = right, left
	}
	columns := ownColumns(left, alias)
	if len(columns) == 0 || len(ownColumns(right, alias)) > 0 || !slices.Contains([]string{"=", "<", ">", "<=", ">="}, operator) {
		return key{}, false
	}
	k := key{column: left[columns[0]].name(), equal: operator == "="}
	if plain := column(left) != "" && slices.Contains([]string{"", t.Relabeled[k.column]}, castOf(left)); !plain {
		k.expression = c.without(left, columns)
	}
	return k, slices.Contains(t.Distinct, k.column)
}

// sides splits a condition at its operator. PostgreSQL puts parentheses around every other one.
func (c condition) sides() (left []token, operator string, right []token) {
	depth := 0
	for i, t := range c.tokens {
		if depth += nesting(t); depth == 0 && strings.Contains(operators, t.text[:1]) {
			return c.tokens[:i], t.text, c.tokens[i+1:]
		}
	}
	return nil, "", nil
}

// ownColumns returns where an expression of a plan names columns of the table called alias.
func ownColumns(all []token, alias string) []int {
	var at []int
	for i := 2; i < len(all); i++ {
		function := i+1 < len(all) && all[i+1].text == "("
		if all[i-1].text == "." && all[i-2].name() == alias && !function {
			at = append(at, i)
		}
	}
	return at
}

// castOf returns the type that an expression is cast to, or "".
func castOf(all []token) string {
	all = bare(all)
	if len(uncast(all)) == len(all) {
		return ""
	}
	return words(all[min(len(all), closes(all)+2):]) // a column is in parentheses then
}

// words returns tokens with one blank between each two.
func words(all []token) string {
	texts := make([]string, len(all))
	for i, t := range all {
		texts[i] = t.text
	}
	return strings.Join(texts, " ")
}

// without returns a part of the condition without the table's name before its columns.
func (c condition) without(part []token, columns []int) string {
	var b strings.Builder
	from, at := c.tokens[0].start, part[0].start
	for _, i := range columns {
		b.WriteString(c.sql[at-from : part[i-2].start-from])
		at = part[i].start
	}
	return b.String() + c.sql[at-from:part[len(part)-1].end-from]
}
