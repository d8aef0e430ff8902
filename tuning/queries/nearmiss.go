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

	pages float64 // size of the table, in pages
}

// Change is a rewrite of one condition.
type Change struct {
	Column string
	From   string  // the condition as PostgreSQL prints it
	To     string  // the new condition, with columnPlaceholder in place of the column
	Means  Meaning // the effect on the statement's result

	predicatePart     string     // the conjunct of the index predicate that the rewrite matches
	keepsOriginal     bool       // the rewrite keeps the original condition and adds to it
	originalTruth     truthTable // the truth table of the original condition, if its column is boolean
	matchingPredicate string     // the predicate of an index that would match the original condition
	parameter         string     // for OneValue, the parameter to replace, such as $1
	constant          string     // for OneValue, the constant that replaces the parameter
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
			original := splitConditions(sql)[0]
			change, ok := rewriteBoolean(table, part, original)
			if !ok {
				change, ok = inlineConstant(part, original)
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

// rewriteBoolean rewrites a statement's condition on a boolean column into the form of part, a conjunct of the index
// predicate. It returns false if no rewrite is needed or possible.
func rewriteBoolean(t Table, part, original condition) (Change, bool) {
	indexTruth, column, ok := parseBoolean(part.tokens)
	originalTruth, other, ok2 := parseBoolean(original.tokens)
	if !ok || !ok2 || column != other || indexTruth == originalTruth {
		return Change{}, false
	}
	change := Change{Column: column, From: original.sql, To: formatWithPlaceholder(part, indexTruth), Means: Same, originalTruth: originalTruth}
	change.matchingPredicate = strings.ReplaceAll(formatWithPlaceholder(original, originalTruth), columnPlaceholder, quotedName(part.tokens, column))
	values := t.possibleValues(column)
	switch {
	case selectSameRows(originalTruth, indexTruth, values...):
	case implies(originalTruth, indexTruth, values...):
		change.To, change.keepsOriginal = fmt.Sprintf("(%s AND %s)", formatWithPlaceholder(original, originalTruth), change.To), true
	case selectSameRows(originalTruth, indexTruth, sqlTrue, sqlFalse):
		change.Means = NullsDiffer
	default:
		return Change{}, false
	}
	return change, true
}

// quotedName returns a column's name as it appears in the tokens, including any quotes.
func quotedName(tokens []token, column string) string {
	i := slices.IndexFunc(tokens, func(t token) bool { return t.name() == column })
	return tokens[i].text
}

// columnPlaceholder stands for the column in a rewrite, because the statement may qualify the column differently than
// the plan does.
const columnPlaceholder = "\x00"

// formatWithPlaceholder returns the text of the boolean condition c, whose truth table is t, with columnPlaceholder in
// place of the column.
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

// inlineConstant replaces the parameter in a statement's condition with the constant from part, a conjunct of the index
// predicate. It returns false if the two conditions do not compare the same column in the same way.
func inlineConstant(part, original condition) (Change, bool) {
	compared, ok := original.parseComparison()
	if !ok || !compared.operand.isParameter() {
		return Change{}, false
	}
	constant := ""
	if predicate, column, ok := parseBoolean(part.tokens); ok && column == compared.column && compared.operator == "=" {
		switch {
		case predicate.matches(sqlTrue) && !predicate.matches(sqlFalse):
			constant = "true"
		case predicate.matches(sqlFalse) && !predicate.matches(sqlTrue):
			constant = "false"
		}
	}
	if predicate, ok := part.parseComparison(); ok && predicate.column == compared.column && predicate.operator == compared.operator && predicate.operand.isLiteral() {
		constant = predicate.operand.text
	}
	if constant == "" {
		return Change{}, false
	}
	return Change{
		Column: compared.column, From: original.sql, To: columnPlaceholder + " " + compared.operator + " " + constant, Means: OneValue,
		parameter: compared.operand.text, constant: constant,
	}, true
}
