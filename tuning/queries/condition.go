package queries

import (
	"slices"
	"strings"
)

// condition is one of the expressions that all have to be true, as PostgreSQL writes them in
// plans and for indexes: in one form, with parentheses around everything.
type condition struct {
	sql    string
	tokens []token
}

// conditions splits what PostgreSQL joins with AND.
func conditions(sql string) []condition {
	var out []condition
	all := bare(tokens(sql))
	depth, from := 0, 0
	for i := range len(all) + 1 {
		switch {
		case i == len(all) || depth == 0 && all[i].is("AND"):
			if part := bare(all[from:i]); len(part) > 0 {
				out = append(out, condition{sql[part[0].start:part[len(part)-1].end], part})
			}
			from = i + 1
		default:
			depth += nesting(all[i])
		}
	}
	return out
}

func nesting(t token) int {
	switch t.text {
	case "(", "[":
		return 1
	case ")", "]":
		return -1
	}
	return 0
}

// bare strips the parentheses around an expression.
func bare(all []token) []token {
	for len(all) > 1 && all[0].text == "(" && closes(all) == len(all)-1 {
		all = all[1 : len(all)-1]
	}
	return all
}

// closes returns where the parenthesis that all begins with ends.
func closes(all []token) int {
	depth := 0
	for i, t := range all {
		if depth += nesting(t); depth == 0 {
			return i
		}
	}
	return len(all)
}

// column returns the name in x, "T".x or (x)::text.
func column(all []token) string {
	all = uncast(all)
	if n := len(all); n == 0 || n%2 == 0 || n > 5 { //nolint:mnd // schema.table.column
		return ""
	}
	for i, t := range all {
		if i%2 == 0 && t.name() == "" || i%2 == 1 && t.text != "." {
			return ""
		}
	}
	return all[len(all)-1].name()
}

// uncast strips types behind an expression: whoever compares with the same type means the same.
func uncast(all []token) []token {
	all = bare(all)
	depth := 0
	for i, t := range all {
		if depth += nesting(t); depth == 0 && t.text == "::" {
			return bare(all[:i])
		}
	}
	return all
}

// comparison is a column against a constant or a parameter.
type comparison struct {
	column, operator string
	with             token
}

func (c condition) comparison() (comparison, bool) {
	i := slices.IndexFunc(c.tokens, func(t token) bool { return strings.Contains(operators, t.text[:1]) })
	if i < 0 {
		return comparison{}, false
	}
	left, right := c.tokens[:i], uncast(c.tokens[i+1:])
	found := comparison{column: column(left), operator: c.tokens[i].text}
	if found.column == "" || len(right) != 1 || !right[0].parameter() && !right[0].literal() {
		return comparison{}, false
	}
	found.with = right[0]
	return found, true
}
