package docs

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

// Every kind of metric is described where people and programs look for it.
func TestPages_metricKinds(t *testing.T) {
	t.Parallel()
	var names []string
	for _, k := range experiment.MetricKinds() {
		names = append(names, strconv.Quote(string(k.Kind)))
		if !k.Known() || slices.Contains([]string{k.Adds, k.Choice, k.Caption, k.Heading, k.What, k.From}, "") {
			t.Errorf("the entry of %s is not complete: %+v", k.Kind, k)
		}
		if !strings.Contains(pages(t)["../docs/reports.md"], "`"+string(k.Kind)+"`") {
			t.Errorf("reports.md does not explain `%s`", k.Kind)
		}
	}
	enum := regexp.MustCompile(`"enum": \["conversion"[^]]*]`)
	for _, file := range []string{"../experiment/httpapi/openapi.json", "../experiment/httpapi/targets_openapi.json", "../report/httpapi/openapi.json"} {
		text, err := os.ReadFile(file)
		if err != nil || !enum.Match(text) {
			t.Fatalf("%s lists no kinds: %v", file, err)
		}
		want := enum.ReplaceAllLiteralString(string(text), `"enum": [`+strings.Join(names, ", ")+`]`)
		if want == string(text) {
			continue
		}
		if !*update {
			t.Errorf("%s lists other kinds than there are: run go test ./docs -run Pages -update", file)
		} else if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Error(err)
		}
	}
}
