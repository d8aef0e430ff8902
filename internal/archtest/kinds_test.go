package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

// Code must check a metric kind's traits, not its name. A check by name would mishandle a new kind without failing a test.
func TestMetricKindsAreCheckedThroughTraits(t *testing.T) {
	t.Parallel()
	var names []string
	for _, k := range experiment.MetricKinds() {
		names = append(names, strings.ReplaceAll(string(k.Kind), "_", ""))
	}
	byName := regexp.MustCompile(`(?:[=!]=|case) (?:experiment\.)?Metric(?i:` + strings.Join(names, "|") + `)\b`)
	for _, p := range listPackages(t) {
		for _, file := range p.GoFiles {
			text, err := os.ReadFile(filepath.Join(p.Dir, file))
			if err != nil {
				t.Fatal(err)
			}
			if found := byName.Find(text); found != nil {
				t.Errorf("%s/%s has %q: ask the kind's Traits", p.ImportPath, file, found)
			}
		}
	}
}
