package display

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Width is the maximum length of an output line.
const Width = output.Width

// wrapWords writes words in lines of at most Width characters, unless a single word is longer. Continuation lines start
// with indent.
func wrapWords(b *strings.Builder, indent string, words ...string) {
	column := 0
	for i, w := range words {
		n := utf8.RuneCountInString(w)
		switch {
		case i == 0:
		case column+1+n > Width:
			b.WriteString("\n" + indent)
			column = len(indent)
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(w)
		column += n
	}
	b.WriteByte('\n')
}

// WriteWrapped formats text and writes it with word wrapping. It keeps the leading spaces of format, and starts
// continuation lines with indent.
func WriteWrapped(b *strings.Builder, indent, format string, args ...any) {
	words := strings.Fields(fmt.Sprintf(format, args...))
	if len(words) > 0 {
		words[0] = format[:len(format)-len(strings.TrimLeft(format, " "))] + words[0]
	}
	wrapWords(b, indent, words...)
}

// OrNone returns s, or "none" if s is empty.
func OrNone(s string) string {
	if s == "" {
		return "none"
	}
	return s
}

// FormatBytes formats a size in at most seven characters.
func FormatBytes(n int64) string {
	const unit = 1024
	switch {
	case n < 0:
		return "?"
	case n < unit:
		return fmt.Sprintf("%d B", n)
	case n < unit*unit:
		return fmt.Sprintf("%d kB", n/unit)
	case n < unit*unit*unit:
		return fmt.Sprintf("%d MB", n/unit/unit)
	default:
		return fmt.Sprintf("%d GB", n/unit/unit/unit)
	}
}

// FormatDuration formats a duration or an age in at most five characters.
func FormatDuration(d time.Duration) string {
	switch {
	case d < 0:
		return "?"
	case d < 100*time.Second:
		return fmt.Sprintf("%.1fs", d.Seconds())
	case d < 100*time.Minute:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	default:
		return fmt.Sprintf("%dd", d/(24*time.Hour))
	}
}

// TimeLayout is the format of UTC timestamps in pgctl's output.
const TimeLayout = "2006-01-02 15:04:05Z"

// OrUnknown formats a timeline or a WAL position, or returns "?" for zero.
func OrUnknown[T pgcluster.Timeline | pgcluster.LSN](v T) string {
	if v == 0 {
		return "?"
	}
	return fmt.Sprint(v)
}

// FormatWarnings formats each warning as a wrapped paragraph that starts with "warning:".
func FormatWarnings(warnings []string) string {
	var b strings.Builder
	for _, w := range warnings {
		WriteWrapped(&b, "  ", "warning: %s", w)
	}
	return b.String()
}
