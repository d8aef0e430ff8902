package main

import (
	"fmt"
	"io"
	"strings"
	"unicode"
)

// escaping is where commands print. Reasons, names and errors are other people's text, which
// must not steer the terminal; pgctl's own sequences go to the file that terminalOf returns.
type escaping struct{ w io.Writer }

func (e escaping) Write(p []byte) (int, error) {
	if _, err := io.WriteString(e.w, escapeControls(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// escapeControls spells out control characters but for tabs and newlines. It does so as JSON
// would, so that what --json prints reads back the same.
func escapeControls(s string) string {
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
