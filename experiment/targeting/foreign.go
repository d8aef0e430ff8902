package targeting

import (
	"fmt"
	"strings"
	"unicode"
)

// foreignSyntax maps operators and keywords of other languages to their equivalents in rules.
var foreignSyntax = map[string]string{ //nolint:gochecknoglobals // a constant table
	"=": "==", "===": "==", "!==": "!=", "<>": "!=", "=~": "email.matches(\"x\")", "~": "email.matches(\"x\")",
	"=>": ">=", "=<": "<=", "≥": ">=", "≤": "<=", "≠": "!=",
	"&": "&&", "|": "||", "–": "-", "—": "-", "$": "the name without a prefix", "@": "the name without a prefix",
	"and": "&&", "or": "||", "not": "!", "is": "==", "equals": "==", "like": "email.contains(\"x\")",
	"contains": "email.contains(\"x\")", "between": "age >= 18 && age <= 30", "if": "condition ? a : b",
}

const (
	typographicQuotes = "“”„‟«»‹›‘’‚‛`´"
	symbols           = "=!<>&|~≥≤≠–—$@"
)

// findForeignSyntax returns an error for the first token of another language outside string literals, or nil. Some of
// these tokens are valid attribute names, so call it only for a text that has failed to parse.
func findForeignSyntax(text string) *Error {
	s := scanner{text: []rune(text), line: 1, column: 1}
	for s.offset < len(s.text) {
		start := s
		r := s.text[s.offset]
		switch {
		case r == '"' || r == '\'':
			if !s.skipQuoted(r) {
				return start.fail(fmt.Sprintf("the string that starts with %c is not terminated", r), fmt.Sprintf("add the closing %c", r))
			}
		case strings.ContainsRune(typographicQuotes, r):
			return start.fail(fmt.Sprintf("%c is a typographic quotation mark", r), `write "`)
		case unicode.IsLetter(r) || r == '_':
			word := s.takeWhile(func(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) })
			if err := start.checkWord(word, s); err != nil {
				return err
			}
		case strings.ContainsRune(symbols, r):
			symbol := s.takeWhile(func(r rune) bool { return strings.ContainsRune(symbols, r) })
			if replacement := foreignSyntax[symbol]; replacement != "" {
				return start.fail(symbol+" is not valid syntax in a rule", "write "+replacement)
			}
		case r > unicode.MaxASCII && unicode.IsSpace(r):
			return start.fail("the rule contains a non-ASCII space", "write a regular space")
		default:
			s.next()
		}
	}
	return nil
}

// scanner is a position in the text of a rule.
type scanner struct {
	text                 []rune
	offset, line, column int
}

func (s *scanner) next() {
	s.column++
	if s.text[s.offset] == '\n' {
		s.line, s.column = s.line+1, 1
	}
	s.offset++
}

// takeWhile consumes and returns the characters for which belongs returns true.
func (s *scanner) takeWhile(belongs func(rune) bool) string {
	start := s.offset
	for s.offset < len(s.text) && belongs(s.text[s.offset]) {
		s.next()
	}
	return string(s.text[start:s.offset])
}

// skipQuoted skips the string literal at the current position, and reports whether the literal is terminated.
func (s *scanner) skipQuoted(quote rune) bool {
	for s.next(); s.offset < len(s.text); s.next() {
		switch s.text[s.offset] {
		case quote:
			s.next()
			return true
		case '\\':
			if s.next(); s.offset == len(s.text) {
				return false
			}
		}
	}
	return false
}

// checkWord returns an error if the word that starts at s is foreign syntax. after is the position behind the word.
func (s *scanner) checkWord(word string, after scanner) *Error {
	if s.offset > 0 && s.text[s.offset-1] == '.' {
		return nil // A method name, as in email.contains, is valid.
	}
	rest := strings.TrimSpace(string(after.text[after.offset:]))
	lower := strings.ToLower(word)
	switch {
	case lower == "in" && strings.HasPrefix(rest, "("):
		return s.fail("a list needs square brackets, not parentheses", `write plan in ["pro", "team"]`)
	case lower == "not" && strings.HasPrefix(strings.ToLower(rest), "in"):
		return s.fail("the operator "+word+" in does not exist", `write !(plan in ["pro", "team"])`)
	case word != "in" && lower == "in":
		return s.fail(word+" is not valid syntax in a rule", "write in")
	case foreignSyntax[lower] != "" && !strings.HasPrefix(rest, "("):
		return s.fail(word+" is not valid syntax in a rule", "write "+foreignSyntax[lower])
	}
	return nil
}

func (s *scanner) fail(problem, hint string) *Error {
	return &Error{Line: s.line, Column: s.column, Problem: problem, Hint: hint}
}
