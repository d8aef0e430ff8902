package display

import (
	"io"

	"github.com/xpd-platform/xpd/cmd/internal/output"
)

// EscapingWriter escapes control characters in command output. Reasons, names and errors are untrusted text that must
// not control the terminal. pgctl writes its own escape sequences directly to the file that TerminalOf returns.
type EscapingWriter struct{ W io.Writer }

func (e EscapingWriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(e.W, output.EscapeControls(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
