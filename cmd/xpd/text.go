package main

import (
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

func warn(w io.Writer, text string) {
	if text != "" {
		fmt.Fprintln(w, "warning:", text)
	}
}

// formatThousands formats n with commas as thousands separators.
func formatThousands(n int64) string {
	digits := strconv.FormatInt(n, 10)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

func formatRelativeTime(t time.Time) string {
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

// printYAML writes v as YAML, with the fields in the order of its JSON encoding.
func printYAML(w io.Writer, v any) error {
	node, err := yamlfile.ToNode(v)
	if err != nil {
		return err
	}
	return yamlfile.Write(w, node)
}
