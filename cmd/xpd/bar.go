package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
)

// bar is a line of a terminal that shows how far something is. The zero value is ready.
type bar struct{ began time.Time }

const clearLine = "\r\x1b[K"

// draw replaces the line. Where the total is not known, it is 0 and only the label shows.
func (b *bar) draw(w io.Writer, label string, done, total int64) {
	const width = 20
	if b.began.IsZero() {
		b.began = time.Now()
	}
	if total > 0 && done > 0 {
		share := min(1, float64(done)/float64(total))
		label += fmt.Sprintf(" |%-*s| %3.0f %%", width, strings.Repeat("█", int(share*width)), 100*share)
		if left := time.Duration(float64(time.Since(b.began)) * (1/share - 1)); left >= time.Second {
			label += ", " + words.Span(left) + " left"
		}
	}
	fmt.Fprint(w, clearLine+label)
}

func (b *bar) erase(w io.Writer) {
	if !b.began.IsZero() {
		fmt.Fprint(w, clearLine)
	}
}
