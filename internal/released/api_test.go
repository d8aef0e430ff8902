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
	"./experiment.Event: old is comparable, new is not": "see noLongerComparable",
}, "e40197a": {
	"./experiment.LeaseForm: value changed from 1 to 2": "the constant is the current protocol version, and nodes still serve version 1",
}}

// noLongerComparable lists the types that were comparable in release 403573d, but no longer in e40197a4.
// Comparing two events with == was never useful, because it compared the addresses of their amounts.
var noLongerComparable = []string{
	module + "/client.Event", module + "/client.ImportedEvent", module + "/experiment.Event", module + "/report.Result",
}

// Whatever compiles with the released packages compiles with those of today, but for internal
// ones.
func TestCompat_goAPI(t *testing.T) {
	t.Parallel()
	all := released.All()
	for _, r := range all {
		t.Run(r.String(), func(t *testing.T) {
			t.Parallel()
			if r != all[len(all)-1] && os.Getenv("XPD_FAULTS") == "" {
				t.Skip("make compat runs this test") // the latest release has the names of all earlier releases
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
