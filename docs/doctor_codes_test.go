package docs

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Each feature declares its own codes, so only this test keeps them unique and documented.
func TestPages_doctorCodes(t *testing.T) {
	t.Parallel()
	sources := readFiles(t, func(file string) bool {
		return filepath.Ext(file) == ".go" && !strings.HasSuffix(file, "_test.go") && filepath.Base(file) != "deprecated.go"
	})
	findCodes := func(pattern, text string) (codes []string) {
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			codes = append(codes, match[1])
		}
		slices.Sort(codes)
		return codes
	}
	declared := findCodes(`Code = "(XPD-D\d+)"`, strings.Join(slices.Collect(maps.Values(sources)), "\n"))
	documented := findCodes(`(?m)^\| (XPD-D\d+) \|`, pages(t)["../docs/reference/doctor-codes.md"])
	if diff := cmp.Diff(slices.Compact(documented), declared); diff != "" {
		t.Errorf("each code needs one constant and a row in doctor-codes.md (-documented +declared):\n%s", diff)
	}
}
