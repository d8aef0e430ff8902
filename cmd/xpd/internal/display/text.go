package display

import (
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

// Warn prints text as a warning, unless text is empty.
func Warn(w io.Writer, text string) {
	if text != "" {
		fmt.Fprintln(w, "warning:", text)
	}
}

// FormatThousands formats n with commas as thousands separators.
func FormatThousands(n int64) string {
	digits := strconv.FormatInt(n, 10)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// FormatRelativeTime formats t relative to now, with "in" or "ago". It returns "-" for the zero time.
func FormatRelativeTime(t time.Time) string {
	switch d := time.Until(t).Round(time.Second); {
	case t.IsZero():
		return "-"
	case d > 0:
		return "in " + words.PreciseDuration(d)
	case d < 0:
		return words.PreciseDuration(-d) + " ago"
	}
	return "now"
}

// PrintYAML writes v as YAML, with the fields in the order of its JSON encoding.
func PrintYAML(w io.Writer, v any) error {
	node, err := yamlfile.ToNode(v)
	if err != nil {
		return err
	}
	return yamlfile.Write(w, node)
}
