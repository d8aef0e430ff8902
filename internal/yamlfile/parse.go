// Package yamlfile reads the YAML that users write: feeds, manifests and configuration files. Its
// errors name the line, and explain the common mistakes. It knows no schema, and limits only the expansion of aliases.
package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Error is a mistake at a line of a file.
type Error struct {
	Line      int // The first line is 1. Zero means that the line is unknown.
	Err       error
	HasAdvice bool // Err says how to correct the mistake.
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Err.Error()
	}
	return fmt.Sprintf("line %d: %v", e.Line, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// ParseAll returns the document nodes of text. After a syntax error, it returns the documents that
// precede the error, and an *Error. The text may be UTF-8, or UTF-16 with a byte order mark.
func ParseAll(text []byte) ([]*yaml.Node, error) {
	var docs []*yaml.Node
	for d := newDecoder(text); ; {
		doc := new(yaml.Node)
		if err := d.Decode(doc); err != nil {
			return docs, explainError(err, text)
		}
		if err := checkAliases(doc); err != nil {
			return docs, err
		}
		docs = append(docs, doc)
	}
}

// Parse returns the top node of the first document, or nil if text has no document. It ignores
// later documents. Its error is an *Error.
func Parse(text []byte) (*yaml.Node, error) {
	var doc yaml.Node
	if err := newDecoder(text).Decode(&doc); err != nil {
		return nil, explainError(err, text)
	}
	if err := checkAliases(&doc); err != nil {
		return nil, err
	}
	return doc.Content[0], nil
}

// Unmarshal stores the first document in v, and rejects unknown fields. It leaves v unchanged if
// text has no document. Its error is an *Error.
func Unmarshal(text []byte, v any) error {
	d := newDecoder(text)
	d.KnownFields(true)
	if err := d.Decode(v); err != nil {
		return explainError(err, text)
	}
	return nil
}

func newDecoder(text []byte) *yaml.Decoder {
	return yaml.NewDecoder(bytes.NewReader(bytes.TrimPrefix(text, []byte("\ufeff"))))
}

var (
	libraryError = regexp.MustCompile(`(?s)^(?:yaml: )?(?:unmarshal errors:\s+)?(?:line (\d+): )?(.*)`)
	leadingTab   = regexp.MustCompile(`^ *\t\s*\S`)
	noBreakSpace = regexp.MustCompile(`^[ -]*(\w+:)?\x{a0}`)
	// needsQuotes matches text that starts with a reserved character, or that continues after its closing quote or bracket.
	needsQuotes = regexp.MustCompile(`^\s*(\*:|(- +|[^\s:#][^:#]*: +)([%@\x60]|\[%|\*(\W|$)|("[^"]*"|'[^']*'|\[[^\[\]]*\])\s*[^\s#:]))`)
)

// explainError converts an error of the YAML library to an *Error. It returns nil for the end of the text.
func explainError(err error, text []byte) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	parts := libraryError.FindStringSubmatch(err.Error())
	line, _ := strconv.Atoi(parts[1]) // A missing number gives 0.
	reason := parts[2]
	// For a tab inside a value, the library reports the line on which the value begins.
	switch tab := findLine(text, leadingTab, line); {
	case tab > 0 && strings.Contains(reason, "tab character"), tab == max(line, 1) && strings.Contains(reason, "cannot start any token"):
		return &Error{tab, errors.New("the line is indented with a tab: YAML requires spaces"), true}
	case strings.Contains(reason, "mapping values are not allowed"):
		return &Error{line, errors.New("unexpected colon: put text that contains a colon in quotes, and check the indentation"), true}
	}
	if at := findLine(text, needsQuotes, line); at > 0 && isValidUpTo(text, at-1) && !isValidUpTo(text, at) {
		return &Error{at, errors.New("the value starts with a special character: put the whole value in 'quotes' (single quotes)"), true}
	}
	return &Error{Line: line, Err: errors.New(reason)}
}

// isValidUpTo reports whether the first n lines of text have no syntax error.
func isValidUpTo(text []byte, n int) bool {
	d := newDecoder(bytes.Join(bytes.SplitAfter(text, []byte("\n"))[:n], nil))
	for {
		if err := d.Decode(new(yaml.Node)); err != nil {
			return errors.Is(err, io.EOF)
		}
	}
}

// FindNoBreakSpace returns the first line that has a no-break space where YAML needs a space, or 0.
// Such a line is valid YAML, but its structure differs from how it looks.
func FindNoBreakSpace(text []byte) int { return findLine(text, noBreakSpace, 1) }

// findLine returns the first line that matches pattern and is not before the line from, or 0.
func findLine(text []byte, pattern *regexp.Regexp, from int) int {
	for i, line := range bytes.Split(text, []byte("\n")) {
		if i+1 >= from && pattern.Match(line) {
			return i + 1
		}
	}
	return 0
}
