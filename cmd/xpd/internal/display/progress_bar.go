package display

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
)

// ProgressBar is a one-line progress display for a terminal. The zero value is ready to use.
type ProgressBar struct{ began time.Time }

// ClearLine is the terminal sequence that returns the cursor to the first column and erases the line.
const ClearLine = "\r\x1b[K"

// Draw redraws the bar. If total is 0 (unknown), draw shows only the label.
func (b *ProgressBar) Draw(w io.Writer, label string, done, total int64) {
	const width = 20
	if b.began.IsZero() {
		b.began = time.Now()
	}
	if total > 0 && done > 0 {
		share := min(1, float64(done)/float64(total))
		label += fmt.Sprintf(" |%-*s| %3.0f %%", width, strings.Repeat("█", int(share*width)), 100*share)
		if left := time.Duration(float64(time.Since(b.began)) * (1/share - 1)); left >= time.Second {
			label += ", " + words.CoarseDuration(left) + " left"
		}
	}
	fmt.Fprint(w, ClearLine+label)
}

// Erase clears the line, if the bar has been drawn.
func (b *ProgressBar) Erase(w io.Writer) {
	if !b.began.IsZero() {
		fmt.Fprint(w, ClearLine)
	}
}

// ProgressInterval is the interval between progress lines when the output is not a terminal.
const ProgressInterval = 5 * time.Second

// IsTerminal reports whether w is a character device, such as a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
