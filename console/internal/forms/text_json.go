package forms

import (
	"bytes"
	"encoding/json"
	"maps"
	"regexp"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// jsonAttempt matches text that is meant as an object or an array, even with a mistake. It does not match {name} or [sale].
var jsonAttempt = regexp.MustCompile(`^(\[\s*)*(\{\s*($|["']|\w+\s*:)|\[\s*($|["']|-?[\d.]+\s*,))`)

// splitValueLines splits text into trimmed lines that are not empty. A valid object or array stays in one piece, even if it spans
// several lines. findValue returns the value at the end of a line.
func splitValueLines(text string, findValue func(line string) string) (lines []string) {
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		line, _, _ := strings.Cut(text, "\n")
		line = strings.TrimSpace(line)
		if value := findValue(line); jsonAttempt.MatchString(value) {
			start := len(line) - len(value)
			decoder := json.NewDecoder(strings.NewReader(text[start:]))
			if decoder.Decode(new(json.RawMessage)) != nil {
				return append(lines, text) // The error message then names the line with the mistake.
			}
			line = text[:max(len(line), start+int(decoder.InputOffset()))]
		}
		lines, text = append(lines, line), text[len(line):]
	}
	return lines
}

// EncodeJSONValues replaces each object and array in decoded parameters by its text, so that a change shows the exact structure.
func EncodeJSONValues(parameters any) any {
	values, ok := parameters.(map[string]any)
	if !ok {
		return parameters
	}
	encoded := maps.Clone(values)
	for name, value := range values {
		if v, err := experiment.JSONValue(value); err == nil {
			encoded[name] = v.Literal()
		} else {
			encoded[name] = EncodeBoolean(value)
		}
	}
	return encoded
}

// EncodeBoolean replaces a boolean by its text, so that a change shows the value that an application receives instead of yes or no.
func EncodeBoolean(value any) any {
	if b, ok := value.(bool); ok {
		return strconv.FormatBool(b)
	}
	return value
}

// indentJSON formats a JSON value for a text area.
func indentJSON(v experiment.Value) string {
	var out bytes.Buffer
	_ = json.Indent(&out, []byte(v.Literal()), "", "  ") // A JSON value is well-formed.
	return out.String()
}
