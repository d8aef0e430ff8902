package docs

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	quoteComment = regexp.MustCompile(`<!--\s*quote\b`)
	// quote matches a comment that names a file of the repository, and the fenced block after the comment.
	quote = regexp.MustCompile("(?ms)^ *<!-- quote: (\\S+) -->\n+ *```\\w*\n(.*?)^ *```$")
	// omission matches a line of a quote that stands for omitted lines.
	omission   = regexp.MustCompile(`(?m)^ *(?:(?:#|--|//) )?(?:\.\.\.|…)\n`)
	inlineCode = regexp.MustCompile("`[^`\n]+`")
)

// Every block after a comment such as <!-- quote: examples/shop/shop/views.py --> is an excerpt of that file.
func TestPages_quotes(t *testing.T) {
	t.Parallel()
	for page, text := range pages(t) {
		quotes := quote.FindAllStringSubmatch(text, -1)
		if comments := quoteComment.FindAllString(inlineCode.ReplaceAllString(text, ""), -1); len(comments) != len(quotes) {
			t.Errorf("%s: each quote needs the line <!-- quote: PATH --> directly before a fenced block", page)
		}
		for _, match := range quotes {
			file, block := match[1], match[2]
			if source, err := os.ReadFile("../" + file); err != nil {
				t.Errorf("%s quotes a missing file: %v", page, err)
			} else if !isExcerpt(block, string(source)) {
				t.Errorf("%s: this block is not an excerpt of %s; copy the current lines:\n%s", page, file, block)
			}
		}
	}
}

// isExcerpt reports whether the parts of block between omissions are whole lines of source, in order. The indentation of a part may
// differ from the source by the same amount in each line.
func isExcerpt(block, source string) bool {
	rest, hasText := strings.Split(source, "\n"), false
	for _, part := range omission.Split(block, -1) {
		if strings.TrimSpace(part) == "" {
			continue
		}
		want := dedent(strings.Split(strings.Trim(part, "\n"), "\n"))
		for len(rest) >= len(want) && !slices.Equal(dedent(rest[:len(want)]), want) {
			rest = rest[1:]
		}
		if len(rest) < len(want) {
			return false
		}
		rest, hasText = rest[len(want):], true
	}
	return hasText
}

// dedent returns the lines without their common indentation.
func dedent(lines []string) []string {
	common := len(strings.Join(lines, ""))
	for _, line := range lines {
		if text := strings.TrimLeft(line, " \t"); text != "" {
			common = min(common, len(line)-len(text))
		}
	}
	dedented := make([]string, len(lines))
	for i, line := range lines {
		dedented[i] = line[min(common, len(line)):]
	}
	return dedented
}

func TestIsExcerpt(t *testing.T) {
	t.Parallel()
	const source = "def f():\n    if a:\n        b()\n\n    c()\n    d()\n"
	for block, want := range map[string]bool{
		source:                       true,
		"if a:\n    b()\n\nc()\n":    true,
		"def f():\n    ...\n  d()\n": true,
		"b()\n# ...\nd()\n":          true,
		"if a:\nb()\n":               false,
		"if a:\n    b()\nc()\n":      false,
		"d()\n...\nc()\n":            false,
		"c(\n":                       false,
		"...\n":                      false,
		"":                           false,
	} {
		if got := isExcerpt(block, source); got != want {
			t.Errorf("isExcerpt(%q) = %v, want %v", block, got, want)
		}
	}
}
