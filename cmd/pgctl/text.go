package main

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/pgcluster"
)

// width is the maximum length of an output line.
const width = output.Width

// wrapWords writes words in lines of at most width characters, unless a single word is longer. Continuation lines start
// with indent.
func wrapWords(b *strings.Builder, indent string, words ...string) {
	column := 0
	for i, w := range words {
		n := utf8.RuneCountInString(w)
		switch {
		case i == 0:
		case column+1+n > width:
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

// writeWrapped formats text and writes it with word wrapping. It keeps the leading spaces of format, and starts
// continuation lines with indent.
func writeWrapped(b *strings.Builder, indent, format string, args ...any) {
	words := strings.Fields(fmt.Sprintf(format, args...))
	if len(words) > 0 {
		words[0] = format[:len(format)-len(strings.TrimLeft(format, " "))] + words[0]
	}
	wrapWords(b, indent, words...)
}

func orNone(s string) string {
	if s == "" {
		return "none"
	}
	return s
}

// formatBytes formats a size in at most seven characters.
func formatBytes(n int64) string {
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

// formatDuration formats a duration or an age in at most five characters.
func formatDuration(d time.Duration) string {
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

// timeLayout is the format of UTC timestamps in pgctl's output.
const timeLayout = "2006-01-02 15:04:05Z"

func orUnknown[T pgcluster.Timeline | pgcluster.LSN](v T) string {
	if v == 0 {
		return "?"
	}
	return fmt.Sprint(v)
}

func formatWarnings(warnings []string) string {
	var b strings.Builder
	for _, w := range warnings {
		writeWrapped(&b, "  ", "warning: %s", w)
	}
	return b.String()
}
