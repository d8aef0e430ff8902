// Package output prints the results of xpd and pgctl commands: as JSON for scripts, or as text and
// tables for users.
package output

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode"
)

// Print writes v as JSON if asJSON is set. Otherwise it calls writeText.
func Print(w io.Writer, asJSON bool, v any, writeText func(io.Writer) error) error {
	if asJSON {
		return JSON(w, v)
	}
	return writeText(w)
}

// Printf writes v as JSON if asJSON is set. Otherwise it writes the formatted text.
func Printf(w io.Writer, asJSON bool, v any, format string, args ...any) error {
	if asJSON {
		return JSON(w, v)
	}
	_, err := fmt.Fprintf(w, format, args...)
	return err
}

// JSON writes v as indented JSON, without HTML escaping.
func JSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// EscapeControls replaces the control characters in s, except tabs and newlines, so that untrusted
// text cannot control the terminal. It uses JSON's escape sequences, so escaped JSON keeps its value.
func EscapeControls(s string) string {
	var b strings.Builder
	for _, r := range s {
		if r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// OneLine makes untrusted text safe to print within a line. It replaces tabs and line breaks with
// spaces, and escapes all other control characters.
func OneLine(s string) string {
	return EscapeControls(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && unicode.IsSpace(r) {
			return ' '
		}
		return r
	}, s))
}

// Truncate shortens s to n characters, and marks the cut with an ellipsis.
func Truncate(s string, n int) string {
	runes := []rune(s)
	if len(runes) <= n {
		return s
	}
	return string(runes[:max(0, n-1)]) + "…"
}

// truncateMiddle shortens s to n characters, and keeps both of its ends.
func truncateMiddle(s string, n int) string {
	runes := []rune(s)
	if len(runes) <= n {
		return s
	}
	head := max(0, n-1) / 3
	return string(runes[:head]) + "…" + string(runes[len(runes)-max(0, n-1-head):])
}
