package main

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// slowestShown is the number of packages that the summary lists as the slowest.
const slowestShown = 8

//go:embed expected-skips.txt
var expectedSkips string

// isExpectedSkip reports whether a line of expected-skips.txt matches the whole reason.
func isExpectedSkip(reason string) bool {
	for line := range strings.Lines(expectedSkips) {
		pattern := strings.TrimSpace(line)
		if pattern == "" || strings.HasPrefix(pattern, "#") {
			continue
		}
		if regexp.MustCompile("^(?:" + pattern + ")$").MatchString(reason) {
			return true
		}
	}
	return false
}

// summary returns the text that ends a test target. Its last line has the counts.
func (r *results) summary() string {
	var b strings.Builder
	packages := slices.SortedFunc(maps.Keys(r.seconds), func(x, y string) int {
		return cmp.Or(cmp.Compare(r.seconds[y], r.seconds[x]), cmp.Compare(x, y))
	})
	b.WriteString("\nSlowest packages:\n")
	for _, pkg := range packages[:min(len(packages), slowestShown)] {
		fmt.Fprintf(&b, "  %6.1f s  %s\n", r.seconds[pkg], pkg)
	}
	skipped := 0
	for _, reason := range slices.Sorted(maps.Keys(r.skipped)) {
		title := "Skipped"
		if !isExpectedSkip(reason) {
			title = "Skipped UNEXPECTEDLY"
		}
		writeList(&b, fmt.Sprintf("%s (%s)", title, cmp.Or(reason, "no reason given")), r.skipped[reason])
		skipped += len(r.skipped[reason])
	}
	if len(r.failed) > 0 {
		writeList(&b, "Failed", r.failed)
	}
	fmt.Fprintf(&b, "\n%d passed, %d failed, %d skipped\n", r.passed, len(r.failed), skipped)
	return b.String()
}

func writeList(b *strings.Builder, title string, names []string) {
	fmt.Fprintf(b, "\n%s:\n  %s\n", title, strings.Join(slices.Sorted(slices.Values(names)), "\n  "))
}

// check returns an error if a test failed or no test ran. With strict, an unexpected skip is an error too.
func (r *results) check(strict bool) error {
	if len(r.failed) > 0 {
		return errors.New("some tests failed")
	}
	if r.passed == 0 {
		return errors.New("no test ran")
	}
	for _, reason := range slices.Sorted(maps.Keys(r.skipped)) {
		if strict && !isExpectedSkip(reason) {
			return fmt.Errorf("%s was skipped (%s): provide what the test needs, or add the reason to internal/testreport/expected-skips.txt",
				r.skipped[reason][0], reason)
		}
	}
	return nil
}
