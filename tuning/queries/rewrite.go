package queries

import (
	"slices"
	"strings"
)

const (
	maxRewrites = 8  // candidates to try per statement
	maxWindow   = 12 // maximum tokens in a condition on a boolean column
)

// Rewrites returns the candidate rewrites of a statement that would let it use the partial index that it narrowly misses. There
// can be several, because the same text can occur in several places with different meanings. There are none if a condition is not
// in the statement's text, for example because it comes from a view. [Miss.Proven] identifies the right candidate.
func (m Miss) Rewrites(statement string) []string {
	out := []string{statement}
	for _, c := range m.Changes {
		var next []string
		for _, s := range out {
			next = append(next, c.applyTo(s)...)
		}
		out = next[:min(len(next), maxRewrites)]
	}
	return out
}

// Proven reports whether the plan of a rewritten statement uses the index and no longer contains the replaced
// conditions.
func (m Miss) Proven(p Plan) bool {
	var replaced []string
	for _, c := range m.Changes {
		if !c.keepsOriginal {
			replaced = append(replaced, c.From)
		}
	}
	return p.usesIndex(m.Scan, m.Index.Name, replaced)
}

// applyTo returns one rewritten statement for each place in statement where c can be applied.
func (c Change) applyTo(statement string) []string {
	tokens := tokenize(statement)
	if c.parameter != "" {
		var b strings.Builder
		at := 0
		for _, t := range tokens {
			if t.text == c.parameter {
				b.WriteString(statement[at:t.start] + c.constant)
				at = t.end
			}
		}
		return []string{b.String() + statement[at:]}
	}
	var out []string
	for i, t := range tokens {
		if t.name() != c.Column || i+1 < len(tokens) && tokens[i+1].text == "." {
			continue
		}
		first := i
		for first >= 2 && tokens[first-1].text == "." {
			first -= 2
		}
		if from, to, ok := c.findEquivalentSpan(tokens, first, i+1); ok {
			column := statement[tokens[first].start:t.end]
			out = append(out, statement[:tokens[from].start]+strings.ReplaceAll(c.To, columnPlaceholder, column)+statement[tokens[to-1].end:])
		}
	}
	return out
}

// findEquivalentSpan finds the shortest expression around the column in tokens[first:end] that is equivalent to the
// original condition. The expression is tokens[from:to], and ok is false if there is none.
func (c Change) findEquivalentSpan(tokens []token, first, end int) (from, to int, ok bool) {
	for size := end - first; size <= maxWindow; size++ {
		for from := max(0, end-size); from <= first && from+size <= len(tokens); from++ {
			window := tokens[from : from+size]
			if hasUnbalancedParens(window) {
				continue
			}
			if t, name, ok := parseBoolean(window); ok && name == c.Column && t == c.originalTruth {
				return from, from + size, true
			}
		}
	}
	return 0, 0, false
}

func hasUnbalancedParens(tokens []token) bool {
	depth := 0
	return slices.ContainsFunc(tokens, func(t token) bool { depth += depthChange(t); return depth < 0 }) || depth != 0
}
