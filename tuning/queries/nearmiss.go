package queries

import (
	"fmt"
	"slices"
	"strings"
)

// Miss is a near miss: a partial index that a scan does not use, although the index contains the requested rows. Only a
// plan can show whether a rewrite would use the index. See [Miss.Proven].
type Miss struct {
	Scan    Scan
	Index   Index
	Changes []Change // rewrites of the scan's conditions that let PostgreSQL match the index predicate

	pages float64 // size of the table
}

// Change is a rewrite of one condition.
type Change struct {
	Column string
	From   string // the condition as PostgreSQL prints it
	To     string
	Means  Meaning

	predicatePart     string // the conjunct of the index predicate that the rewrite matches
	keepsOriginal     bool   // the rewrite keeps the original condition and adds to it
	originalTruth     truthTable
	matchingPredicate string // the predicate of an index that would match the original condition
	parameter         string // the parameter that constant replaces
	constant          string
}

// Meaning says how a rewrite affects a statement's result.
type Meaning string

// Meanings.
const (
	Same        Meaning = "same"         // the result is always the same
	NullsDiffer Meaning = "nulls differ" // only one of the two statements returns rows in which the column is NULL
	OneValue    Meaning = "one value"    // the result is the same only if the parameter has the constant's value
)

// Misses returns the partial indexes that a plan almost uses.
func (c Catalog) Misses(p Plan) []Miss {
	var out []Miss
	for _, s := range p.Scans {
		for _, index := range c.Indexes {
			if index.Predicate == "" || index.Schema != s.Schema || index.Table != s.Table || slices.Contains(s.Indexes, index.Name) {
				continue
			}
			if changes := c.findChanges(s, index); len(changes) > 0 {
				out = append(out, Miss{s, index, changes, c.findTable(s.Schema, s.Table).Pages})
			}
		}
	}
	return out
}

// findChanges looks for a nearly equivalent condition for each conjunct of the index predicate. A conjunct without a
// match may still be implied by other conditions, which the plan will show.
func (c Catalog) findChanges(s Scan, index Index) []Change {
	table := c.findTable(s.Schema, s.Table)
	var out []Change
	for _, part := range splitConditions(index.Predicate) {
		for _, sql := range s.Conditions {
			asked := splitConditions(sql)[0]
			change, ok := rewriteBoolean(table, part, asked)
			if !ok {
				change, ok = inlineConstant(part, asked)
			}
			if ok {
				change.predicatePart = part.sql
				out = append(out, change)
				break
			}
		}
	}
	return out
}

// rewriteBoolean rewrites the condition asked, on a boolean column, into the form of the index predicate part.
func rewriteBoolean(t Table, part, asked condition) (Change, bool) {
	has, column, ok := parseBoolean(part.tokens)
	wants, other, ok2 := parseBoolean(asked.tokens)
	if !ok || !ok2 || column != other || has == wants {
		return Change{}, false
	}
	change := Change{Column: column, From: asked.sql, To: formatWithPlaceholder(part, has), Means: Same, originalTruth: wants}
	change.matchingPredicate = strings.ReplaceAll(formatWithPlaceholder(asked, wants), columnPlaceholder, quotedName(part.tokens, column))
	values := t.possibleValues(column)
	switch {
	case selectSameRows(wants, has, values...):
	case implies(wants, has, values...):
		change.To, change.keepsOriginal = fmt.Sprintf("(%s AND %s)", formatWithPlaceholder(asked, wants), change.To), true
	case selectSameRows(wants, has, yes, no):
		change.Means = NullsDiffer
	default:
		return Change{}, false
	}
	return change, true
}

// quotedName returns a column's name as it appears in the tokens, including any quotes.
func quotedName(all []token, column string) string {
	i := slices.IndexFunc(all, func(t token) bool { return t.name() == column })
	return all[i].text
}

// columnPlaceholder stands for the column in a rewrite, because the statement may qualify the column differently than
// the plan does.
const columnPlaceholder = "\x00"

func formatWithPlaceholder(c condition, t truthTable) string {
	switch t {
	case identityTable:
		return columnPlaceholder
	case negationTable:
		return "NOT " + columnPlaceholder
	}
	var b strings.Builder
	sql, from := c.sql, c.tokens[0].start
	at := from
	for i := 0; i < len(c.tokens); i++ {
		first := i
		for i+2 < len(c.tokens) && c.tokens[i+1].text == "." {
			i += 2
		}
		if t := c.tokens[i]; t.name() == "" || isKeyword(t) {
			continue
		}
		b.WriteString(sql[at-from:c.tokens[first].start-from] + columnPlaceholder)
		at = c.tokens[i].end
	}
	return b.String() + sql[at-from:]
}

// isKeyword reports whether a word in an expression over one boolean column is a keyword instead of the column.
func isKeyword(t token) bool {
	return isTruthWord(t) || slices.ContainsFunc([]string{"IS", "NOT", "COALESCE"}, t.is)
}

// inlineConstant replaces the parameter in the condition asked with the constant from the index predicate part.
func inlineConstant(part, asked condition) (Change, bool) {
	compares, ok := asked.parseComparison()
	if !ok || !compares.operand.isParameter() {
		return Change{}, false
	}
	constant := ""
	if has, column, ok := parseBoolean(part.tokens); ok && column == compares.column && compares.operator == "=" {
		switch {
		case has.matches(yes) && !has.matches(no):
			constant = "true"
		case has.matches(no) && !has.matches(yes):
			constant = "false"
		}
	}
	if has, ok := part.parseComparison(); ok && has.column == compares.column && has.operator == compares.operator && has.operand.isLiteral() {
		constant = has.operand.text
	}
	if constant == "" {
		return Change{}, false
	}
	return Change{
		Column: compares.column, From: asked.sql, To: columnPlaceholder + " " + compares.operator + " " + constant, Means: OneValue,
		parameter: compares.operand.text, constant: constant,
	}, true
}
