package queries

import (
	"cmp"
	"slices"
	"strings"
)

// indexKey is a candidate index key: a column, or an expression on a column.
type indexKey struct {
	column     string
	expression string // the index expression; "" for the plain column
	equal      bool   // compared for equality, as opposed to a range
}

// sql returns the key in CREATE INDEX syntax.
func (k indexKey) sql() string {
	if k.expression != "" {
		return "(" + k.expression + ")"
	}
	return quoteIdentifier(k.column)
}

// chooseIndexKeys returns the leading keys of an index for a scan. Equality and list conditions come first, most
// selective first, followed by at most one range condition.
func (t Table) chooseIndexKeys(s Scan) []indexKey {
	const maxKeys = 2
	var equal, ranges []indexKey
	for _, sql := range s.Conditions {
		switch k, ok := t.keyOf(splitConditions(sql)[0], s.Alias); {
		case !ok:
		case k.equal:
			equal = append(equal, k)
		default:
			ranges = append(ranges, k)
		}
	}
	slices.SortStableFunc(equal, func(a, b indexKey) int {
		return cmp.Compare(slices.Index(t.Distinct, a.column), slices.Index(t.Distinct, b.column))
	})
	equal = slices.Compact(equal)
	equal = equal[:min(len(equal), maxKeys)]
	return append(equal, ranges[:min(len(ranges), maxKeys-len(equal), 1)]...)
}

// keyOf extracts the key from a condition that compares an expression on the row with a value that is the same for all
// rows. It returns false if the condition has another form, or if the column is not indexable.
func (t Table) keyOf(c condition, alias string) (indexKey, bool) {
	left, operator, right := c.splitAtOperator()
	if len(left) == 0 || len(right) == 0 || right[0].is("ALL") || slices.ContainsFunc(c.tokens, func(t token) bool { return t.is("SubPlan") }) {
		return indexKey{}, false
	}
	if len(findColumnsOf(left, alias)) == 0 && !right[0].is("ANY") {
		left, right = right, left
	}
	columns := findColumnsOf(left, alias)
	if len(columns) == 0 || len(findColumnsOf(right, alias)) > 0 || !slices.Contains([]string{"=", "<", ">", "<=", ">="}, operator) {
		return indexKey{}, false
	}
	k := indexKey{column: left[columns[0]].name(), equal: operator == "="}
	if plain := columnName(left) != "" && slices.Contains([]string{"", t.Relabeled[k.column]}, castOf(left)); !plain {
		k.expression = c.stripQualifiers(left, columns)
	}
	return k, slices.Contains(t.Distinct, k.column)
}

// splitAtOperator splits a condition at its top-level operator. PostgreSQL parenthesizes all other operators.
func (c condition) splitAtOperator() (left []token, operator string, right []token) {
	depth := 0
	for i, t := range c.tokens {
		if depth += depthChange(t); depth == 0 && strings.Contains(operators, t.text[:1]) {
			return c.tokens[:i], t.text, c.tokens[i+1:]
		}
	}
	return nil, "", nil
}

// findColumnsOf returns the indexes of the tokens that name columns of the table with the given alias.
func findColumnsOf(tokens []token, alias string) []int {
	var positions []int
	for i := 2; i < len(tokens); i++ {
		function := i+1 < len(tokens) && tokens[i+1].text == "("
		if tokens[i-1].text == "." && tokens[i-2].name() == alias && !function {
			positions = append(positions, i)
		}
	}
	return positions
}

// castOf returns the type that an expression is cast to, or "".
func castOf(tokens []token) string {
	tokens = stripParens(tokens)
	if len(stripCast(tokens)) == len(tokens) {
		return ""
	}
	return joinTokens(tokens[min(len(tokens), findClosingParen(tokens)+2):]) // PostgreSQL parenthesizes a column before a cast.
}

// joinTokens joins tokens with single spaces.
func joinTokens(tokens []token) string {
	texts := make([]string, len(tokens))
	for i, t := range tokens {
		texts[i] = t.text
	}
	return strings.Join(texts, " ")
}

// stripQualifiers returns the text of part, a range of c's tokens, without the table alias before the tokens at the indexes columns.
func (c condition) stripQualifiers(part []token, columns []int) string {
	var b strings.Builder
	from, at := c.tokens[0].start, part[0].start
	for _, i := range columns {
		b.WriteString(c.sql[at-from : part[i-2].start-from])
		at = part[i].start
	}
	return b.String() + c.sql[at-from:part[len(part)-1].end-from]
}
