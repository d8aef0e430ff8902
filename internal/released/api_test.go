package released_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/released"
)

// accepted are incompatible changes, as apidiff words them, that break no program that anybody
// has a reason to write, and why; by the release that they differ from.
var accepted = map[string]map[string]string{"403573d": {
	"./client.Event: old is comparable, new is not":         byAddress,
	"./client.ImportedEvent: old is comparable, new is not": byAddress,
	"./experiment.Event: old is comparable, new is not":     byAddress,
}}

// byAddress is why nobody asked whether two events are the same by ==.
const byAddress = "== compared where their amounts are in memory; now they have a map, too"

// Whatever compiles with the released packages compiles with those of today, but for internal
// ones.
func TestCompat_goAPI(t *testing.T) {
	t.Parallel()
	all := released.All()
	for _, r := range all {
		t.Run(r.String(), func(t *testing.T) {
			t.Parallel()
			if r != all[len(all)-1] && os.Getenv("XPD_FAULTS") == "" {
				t.Skip("the latest release has all its names; make compat checks it by itself")
			}
			compareAPI(t, r)
		})
	}
}

func compareAPI(t *testing.T, r released.Release) {
	t.Helper()
	accepted := accepted[r.String()]
	apidiff, err := filepath.Abs("../../.tools/bin/apidiff")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(apidiff); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal(err)
		}
		t.Skipf("make compat installs apidiff: %v", err)
	}
	run := func(dir string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), apidiff, append([]string{"-m"}, args...)...)
		cmd.Dir = dir
		var problems strings.Builder
		cmd.Stderr = &problems
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("apidiff: %v\n%s", err, problems.String())
		}
		return string(out)
	}
	source := r.Source(t)
	before, after := filepath.Join(t.TempDir(), "before"), filepath.Join(t.TempDir(), "after")
	run(source, "-w", before, module)
	run("../..", "-w", after, module)
	seen := map[string]bool{}
	for line := range strings.Lines(run(".", "-incompatible", before, after)) {
		change, ok := strings.CutPrefix(strings.TrimSpace(line), "- ")
		// Headings and other modules do not count. To apidiff a type that moved is another one,
		// though an alias stayed: compile knows better.
		if !ok || !strings.HasPrefix(change, "./") || strings.Contains(change, ": changed from ") {
			continue
		}
		if seen[change] = true; accepted[change] == "" {
			t.Errorf("%s: keep what was there, by an alias perhaps", change)
		}
	}
	compile(t, source)
	for change := range accepted {
		if !seen[change] {
			t.Errorf("this is accepted and no change: %s", change)
		}
	}
}
