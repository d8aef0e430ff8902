package main

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const modulePrefix = "github.com/xpd-platform/xpd/"

// event is one line of go test -json.
type event struct {
	Action  string  `json:"Action"`
	Package string  `json:"Package"`
	Test    string  `json:"Test"`
	Output  string  `json:"Output"`
	Elapsed float64 `json:"Elapsed"` // in seconds
}

// results are the outcomes of one or more runs of go test. A subtest counts as a test.
type results struct {
	passed  int
	failed  []string            // names of tests, and of packages that failed outside any test
	skipped map[string][]string // names of tests, by the reason for the skip
	seconds map[string]float64  // by package
}

// logLine matches the first line of a message from t.Log or t.Skip.
var logLine = regexp.MustCompile(`^\s+\S+\.go:\d+: ?(.*)\n$`)

// addRun adds the events of one run. A test or package that started and never ended counts as
// failed, because its process crashed or was killed.
func (r *results) addRun(events string) {
	if r.skipped == nil {
		r.skipped, r.seconds = map[string][]string{}, map[string]float64{}
	}
	running := map[string]string{} // the last message of each test or package that has not ended
	hasFailedTest := map[string]bool{}
	for line := range strings.Lines(events) {
		var e event
		if json.Unmarshal([]byte(line), &e) != nil || e.Package == "" {
			continue // compiler output; the package's own fail event follows
		}
		pkg := strings.TrimPrefix(e.Package, modulePrefix)
		name := strings.TrimSpace(pkg + " " + e.Test)
		switch e.Action {
		case "start", "run":
			running[name] = ""
		case "output":
			_, isRunning := running[name]
			if match := logLine.FindStringSubmatch(e.Output); match != nil && isRunning {
				running[name] = match[1]
			}
		case "pass", "fail", "skip":
			if e.Test != "" {
				r.addTest(name, e.Action, running[name])
				hasFailedTest[pkg] = hasFailedTest[pkg] || e.Action == "fail"
			} else {
				r.addPackage(pkg, e.Elapsed, e.Action == "fail" && !hasFailedTest[pkg])
			}
			delete(running, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(running)) {
		r.failed = append(r.failed, name+" (did not finish)")
	}
}

// addTest records the end of a test. The last message of a skipped test is the reason for the skip.
func (r *results) addTest(name, action, lastMessage string) {
	switch action {
	case "pass":
		r.passed++
	case "fail":
		r.failed = append(r.failed, name)
	default:
		r.skipped[lastMessage] = append(r.skipped[lastMessage], name)
	}
}

func (r *results) addPackage(pkg string, seconds float64, failedOutsideTests bool) {
	r.seconds[pkg] += seconds
	if failedOutsideTests {
		r.failed = append(r.failed, pkg)
	}
}
