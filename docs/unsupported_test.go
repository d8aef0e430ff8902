package docs

import (
	"regexp"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

// The rules that the manual gives in place of semver ranges match the same versions as those ranges.
func TestUnsupported_semverRanges(t *testing.T) {
	t.Parallel()
	page, err := Files.ReadFile("unsupported.md")
	if err != nil {
		t.Fatal(err)
	}
	for versionRange, versions := range map[string]map[string]bool{
		"^2.10": {"2.9.9": false, "2.10.0-beta": false, "2.10.0": true, "2.11.3": true, "3.0.0-beta": false, "3.0.0": false},
		"~2.10": {"2.9.9": false, "2.10.0-beta": false, "2.10.0": true, "2.10.12": true, "2.11.0-beta": false, "2.11.0": false},
	} {
		row := regexp.MustCompile("`" + regexp.QuoteMeta(versionRange) + "` \\| `(.+)`").FindSubmatch(page)
		if row == nil {
			t.Fatalf("the page has no rule for %s", versionRange)
		}
		rule, err := targeting.Compile(string(row[1]))
		if err != nil {
			t.Fatal(err)
		}
		for version, want := range versions {
			if got, err := rule.Match(experiment.Facts{Attributes: map[string]any{"app": version}}); err != nil || got != want {
				t.Errorf("the rule for %s matches %s: %t, %v; want %t", versionRange, version, got, err, want)
			}
		}
	}
}
