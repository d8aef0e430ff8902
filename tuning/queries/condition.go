package queries

import (
	"slices"
	"strings"
)

// condition is one conjunct of a WHERE clause, in the normalized and fully parenthesized form that PostgreSQL prints
// for plans and indexes.
type condition struct {
	sql    string
	tokens []token
}

// splitConditions splits an expression at its top-level ANDs.
func splitConditions(sql string) []condition {
	var out []condition
	tokens := stripParens(tokenize(sql))
	depth, from := 0, 0
	for i := range len(tokens) + 1 {
		switch {
		case i == len(tokens) || depth == 0 && tokens[i].is("AND"):
			if part := stripParens(tokens[from:i]); len(part) > 0 {
				out = append(out, condition{sql[part[0].start:part[len(part)-1].end], part})
			}
			from = i + 1
		default:
			depth += depthChange(tokens[i])
		}
	}
	return out
}

// depthChange returns 1 for an opening bracket, -1 for a closing bracket, and 0 for any other token.
func depthChange(t token) int {
	switch t.text {
	case "(", "[":
		return 1
	case ")", "]":
		return -1
	}
	return 0
}

// stripParens removes the parentheses that enclose a whole expression.
func stripParens(tokens []token) []token {
	for len(tokens) > 1 && tokens[0].text == "(" && findClosingParen(tokens) == len(tokens)-1 {
		tokens = tokens[1 : len(tokens)-1]
	}
	return tokens
}

// findClosingParen returns the index of the parenthesis that closes tokens[0].
func findClosingParen(tokens []token) int {
	depth := 0
	for i, t := range tokens {
		if depth += depthChange(t); depth == 0 {
			return i
		}
	}
	return len(tokens)
}

// columnName returns the column in an expression such as x, "T".x or (x)::text, and "" for other expressions.
func columnName(tokens []token) string {
	tokens = stripCast(tokens)
	if n := len(tokens); n == 0 || n%2 == 0 || n > 5 { //nolint:mnd // schema.table.column
		return ""
	}
	for i, t := range tokens {
		if i%2 == 0 && t.name() == "" || i%2 == 1 && t.text != "." {
			return ""
		}
	}
	return tokens[len(tokens)-1].name()
}

// stripCast removes the trailing type casts of an expression, which do not matter when both sides use the same type.
func stripCast(tokens []token) []token {
	tokens = stripParens(tokens)
	depth := 0
	for i, t := range tokens {
		if depth += depthChange(t); depth == 0 && t.text == "::" {
			return stripParens(tokens[:i])
		}
	}
	return tokens
}

// comparison compares a column with a constant or a parameter.
type comparison struct {
	column, operator string
	operand          token
}

// parseComparison returns c as a comparison, or false if c has another form.
func (c condition) parseComparison() (comparison, bool) {
	i := slices.IndexFunc(c.tokens, func(t token) bool { return strings.Contains(operators, t.text[:1]) })
	if i < 0 {
		return comparison{}, false
	}
	left, right := c.tokens[:i], stripCast(c.tokens[i+1:])
	found := comparison{column: columnName(left), operator: c.tokens[i].text}
	if found.column == "" || len(right) != 1 || !right[0].isParameter() && !right[0].isLiteral() {
		return comparison{}, false
	}
	found.operand = right[0]
	return found, true
}
