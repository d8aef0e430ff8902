package queries

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// token is an SQL word, literal, parameter, operator or punctuation mark. PostgreSQL has already parsed all input, so
// the tokenizer does not validate it.
type token struct {
	text       string
	start, end int // byte offsets in the source text
}

// tokenize splits SQL into tokens, and drops whitespace and comments.
func tokenize(sql string) []token {
	var out []token
	for i := 0; i < len(sql); {
		n, significant := scanToken(sql[i:])
		if significant {
			out = append(out, token{sql[i : i+n], i, i + n})
		}
		i += n
	}
	return out
}

// scanToken returns the length of the first token of s. The second result is false for whitespace and comments.
func scanToken(s string) (n int, significant bool) {
	r, size := utf8.DecodeRuneInString(s)
	switch {
	case unicode.IsSpace(r):
		return size, false
	case strings.HasPrefix(s, "--"):
		return indexAfter(s, 0, "\n"), false
	case strings.HasPrefix(s, "/*"):
		return scanBlockComment(s), false
	case r == '\'':
		return scanQuoted(s, 0, false), true
	case r == '"':
		return scanQuoted(s, 0, false), true
	case (r == 'e' || r == 'E') && strings.HasPrefix(s[1:], "'"):
		return scanQuoted(s, 1, true), true
	case r == '$':
		return scanDollar(s), true
	case isWord(r):
		return prefixLength(s, isWord), true
	case strings.HasPrefix(s, "::"):
		return len("::"), true
	case strings.ContainsRune(operators, r):
		return scanOperator(s), true
	}
	return size, true
}

// operators holds the characters of which PostgreSQL operators consist.
const operators = "+-*/<>=~!@#%^&|`?"

// scanOperator returns the length of the operator at the start of s. An operator ends where a comment begins.
func scanOperator(s string) int {
	n := prefixLength(s, func(r rune) bool { return strings.ContainsRune(operators, r) })
	for _, begin := range []string{"--", "/*"} {
		if i := strings.Index(s[:n], begin); i > 0 {
			n = i
		}
	}
	return n
}

func isWord(r rune) bool { return r == '_' || r == '$' || unicode.IsLetter(r) || unicode.IsDigit(r) }

// prefixLength returns the length in bytes of the longest prefix of s whose runes all match.
func prefixLength(s string, match func(rune) bool) int {
	for i, r := range s {
		if !match(r) {
			return i
		}
	}
	return len(s)
}

// indexAfter returns the offset just after the first occurrence of end at or after from, or len(s).
func indexAfter(s string, from int, end string) int {
	if i := strings.Index(s[from:], end); i >= 0 {
		return from + i + len(end)
	}
	return len(s)
}

// scanBlockComment returns the length of the block comment at the start of s. Block comments can nest.
func scanBlockComment(s string) int {
	depth := 0
	for i := 0; i < len(s); i++ {
		switch {
		case strings.HasPrefix(s[i:], "/*"):
			depth++
			i++
		case strings.HasPrefix(s[i:], "*/"):
			depth--
			i++
			if depth == 0 {
				return i + 1
			}
		}
	}
	return len(s)
}

// scanQuoted returns the offset just after the quoted text that starts at s[i]. A doubled quote does not end the text.
// If escapes is true, neither does a quote after a backslash.
func scanQuoted(s string, i int, escapes bool) int {
	quote := s[i]
	for i++; i < len(s); i++ {
		switch {
		case escapes && s[i] == '\\':
			i++
		case s[i] == quote && i+1 < len(s) && s[i+1] == quote:
			i++
		case s[i] == quote:
			return i + 1
		}
	}
	return len(s)
}

// scanDollar returns the length of a parameter such as $1, or of a dollar-quoted string.
func scanDollar(s string) int {
	n := 1 + prefixLength(s[1:], isDigit)
	if n > 1 {
		return n
	}
	n = 1 + prefixLength(s[1:], func(r rune) bool { return r != '$' && isWord(r) })
	if n < len(s) && s[n] == '$' {
		return indexAfter(s, n+1, s[:n+1])
	}
	return n
}

func isDigit(r rune) bool { return r >= '0' && r <= '9' }

// is reports whether t is the given keyword, ignoring case.
func (t token) is(word string) bool { return strings.EqualFold(t.text, word) }

// isParameter reports whether t is a parameter such as $1.
func (t token) isParameter() bool {
	return len(t.text) > 1 && t.text[0] == '$' && isDigit(rune(t.text[1]))
}

// name returns the identifier as the catalog stores it, or "" if t is not an identifier.
func (t token) name() string {
	r, _ := utf8.DecodeRuneInString(t.text)
	switch {
	case r == '"':
		return strings.ReplaceAll(strings.TrimSuffix(t.text[1:], `"`), `""`, `"`)
	case r == '_' || unicode.IsLetter(r):
		return strings.ToLower(t.text)
	}
	return ""
}

// isLiteral reports whether t is a constant, including true and false.
func (t token) isLiteral() bool {
	return strings.HasSuffix(t.text, "'") || isDigit(rune(t.text[0])) || t.is("true") || t.is("false")
}
