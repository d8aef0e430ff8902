package released_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/released"
)

// accepted lists, for each release, the incompatible changes that break no reasonable program. It maps apidiff's
// description of a change to the reason for accepting the change.
var accepted = map[string]map[string]string{"0.1": {
	"./experiment.Event: old is comparable, new is not": "see noLongerComparable",
}, "0.3": {
	"./experiment.LeaseForm: value changed from 1 to 4": "the constant is the current protocol version, and nodes still serve version 1",
}, "0.4": {
	"./experiment.LeaseForm: value changed from 3 to 4": "the constant is the current protocol version, and nodes still serve version 3",
}}

// noLongerComparable lists the types that were comparable in release 0.1, but no longer in 0.3.
// Comparing two events with == was never useful, because it compared the addresses of their amounts.
var noLongerComparable = []string{
	module + "/client.Event", module + "/client.ImportedEvent", module + "/experiment.Event", module + "/report.Result",
}

// rewordedConstants lists the exported string constants that hold only display text and were reworded. A new value is
// accepted for every release that has the constant. Any other change, such as a removal, still fails the test.
var rewordedConstants = []string{
	"./failover.NoBackups",
	"./failover/explain.AsFull",
	"./failover/explain.AskedFor",
	"./failover/explain.AtOnce",
	"./failover/explain.Damaged",
	"./failover/explain.EndUnknown",
	"./failover/explain.ForeignWAL",
	"./failover/explain.HalfRewound",
	"./failover/explain.HasMost",
	"./failover/explain.InPlace",
	"./failover/explain.OnlyAtOnce",
	"./failover/explain.OnlyIfAsked",
	"./failover/explain.OnlyOne",
	"./failover/explain.Unheard",
	"./failover/explain.Unsure",
	"./failover/explain.UpgradeTool",
	"./pgcluster.ProgramsRemedy",
	"./report/content.OutlierAdvice",
}

// isRewording reports whether a change from apidiff's output is a new string value of one of rewordedConstants.
func isRewording(change string) bool {
	name, _, ok := strings.Cut(change, `: value changed from "`)
	return ok && slices.Contains(rewordedConstants, name)
}

// Code that compiles with a release's public packages also compiles with the current packages.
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
	accepted := accepted[r.Version]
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
		// Skip headings and other modules. Also skip changed types, because apidiff reports a moved type as changed
		// even if an alias remains. The call to compileUsage below checks types.
		if !ok || !strings.HasPrefix(change, "./") || strings.Contains(change, ": changed from ") {
			continue
		}
		if seen[change] = true; accepted[change] == "" && !isRewording(change) {
			t.Errorf("%s: keep the released API, for example with an alias", change)
		}
	}
	compileUsage(t, source)
	for change := range accepted {
		if !seen[change] {
			t.Errorf("apidiff no longer reports this accepted change: %s", change)
		}
	}
}
