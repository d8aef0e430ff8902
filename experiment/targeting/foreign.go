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
	"&": "&&", "|": "||", "–": "-", "—": "-", "$": "the name alone", "@": "the name alone",
	"and": "&&", "or": "||", "not": "!", "is": "==", "equals": "==", "like": "email.contains(\"x\")",
	"contains": "email.contains(\"x\")", "between": "age >= 18 && age <= 30", "if": "condition ? a : b",
}

const (
	wideQuotes = "“”„‟«»‹›‘’‚‛`´"
	symbols    = "=!<>&|~≥≤≠–—$@"
)

// findForeignSyntax returns an error for the first foreign token outside string literals, or nil. Some of these tokens
// are valid attribute names, so call it only for a text that has failed to parse.
func findForeignSyntax(text string) *Error {
	s := scanner{text: []rune(text), line: 1, column: 1}
	for s.at < len(s.text) {
		start := s
		r := s.text[s.at]
		switch {
		case r == '"' || r == '\'':
			if !s.skipQuoted(r) {
				return start.fail(fmt.Sprintf("the text that begins with %c does not end", r), fmt.Sprintf("write %c after it", r))
			}
		case strings.ContainsRune(wideQuotes, r):
			return start.fail(fmt.Sprintf("%c is a quotation mark of word processors", r), `write "`)
		case unicode.IsLetter(r) || r == '_':
			word := s.take(func(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) })
			if err := start.checkWord(word, s); err != nil {
				return err
			}
		case strings.ContainsRune(symbols, r):
			symbol := s.take(func(r rune) bool { return strings.ContainsRune(symbols, r) })
			if instead := foreignSyntax[symbol]; instead != "" {
				return start.fail(symbol+" has no meaning here", "write "+instead)
			}
		case r > unicode.MaxASCII && unicode.IsSpace(r):
			return start.fail("this space is one of word processors", "write a plain one")
		default:
			s.next()
		}
	}
	return nil
}

// scanner is a position in the text of a rule.
type scanner struct {
	text             []rune
	at, line, column int
}

func (s *scanner) next() {
	s.column++
	if s.text[s.at] == '\n' {
		s.line, s.column = s.line+1, 1
	}
	s.at++
}

func (s *scanner) take(belongs func(rune) bool) string {
	start := s.at
	for s.at < len(s.text) && belongs(s.text[s.at]) {
		s.next()
	}
	return string(s.text[start:s.at])
}

// skipQuoted skips the string literal at the current position, and reports whether the literal is terminated.
func (s *scanner) skipQuoted(quote rune) bool {
	for s.next(); s.at < len(s.text); s.next() {
		switch s.text[s.at] {
		case quote:
			s.next()
			return true
		case '\\':
			if s.next(); s.at == len(s.text) {
				return false
			}
		}
	}
	return false
}

// checkWord returns an error if the word that starts at s is foreign syntax. after is the position behind the word.
func (s *scanner) checkWord(word string, after scanner) *Error {
	if s.at > 0 && s.text[s.at-1] == '.' {
		return nil // A method name, as in email.contains, is valid.
	}
	rest := strings.TrimSpace(string(after.text[after.at:]))
	lower := strings.ToLower(word)
	switch {
	case lower == "in" && strings.HasPrefix(rest, "("):
		return s.fail("a list is not in ( )", `write plan in ["pro", "team"]`)
	case lower == "not" && strings.HasPrefix(strings.ToLower(rest), "in"):
		return s.fail("there is no "+word+" in", `write !(plan in ["pro", "team"])`)
	case word != "in" && lower == "in":
		return s.fail(word+" has no meaning here", "write in")
	case foreignSyntax[lower] != "" && !strings.HasPrefix(rest, "("):
		return s.fail(word+" has no meaning here", "write "+foreignSyntax[lower])
	}
	return nil
}

func (s *scanner) fail(problem, hint string) *Error {
	return &Error{Line: s.line, Column: s.column, Problem: problem, Hint: hint}
}
