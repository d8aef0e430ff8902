package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The fault scenarios are numbered F1 to F50, and a test named TestF07_… belongs to scenario F7.
const (
	faultCount = 50
	maxSkip    = 5 // the number of scenarios that may be skipped
)

// maxLine limits the length of a line of go test -json.
const maxLine = 16 << 20

// event is a line of go test -json.
type event struct {
	Action  string  `json:"Action"`
	Package string  `json:"Package"`
	Test    string  `json:"Test"`
	Output  string  `json:"Output"`
	Elapsed float64 `json:"Elapsed"` // seconds
}

// outcome is the result of one test.
type outcome struct {
	name       string
	result     string // pass, fail or skip; "" while it runs
	skipReason string // the test's last log message, which is the reason if the test was skipped

	pause, failed, lost int     // the longest write pause in milliseconds, the failed requests, and the lost writes
	rejoin              float64 // the longest time to rejoin, in seconds
}

// report collects the outcomes of all fault tests.
type report struct {
	tests          map[string]*outcome // by package and name
	failedPackages []string            // packages that failed
}

var (
	// faultTest matches the name of a fault test, faultLine its measurements, and skipLine any message that it logs.
	faultTest = regexp.MustCompile(`^TestF(\d\d)_`)
	faultLine = regexp.MustCompile(`fault: (F\d+.*?), pause (\d+) ms, failed (\d+)[^,]*, lost (\d+)[^,]*, rejoined after ([\d.]+) s`)
	skipLine  = regexp.MustCompile(`^\s+\S+_test\.go:\d+: (.*)\n$`)
)

// readReport parses a whole test run, and writes notable lines to progress.
func readReport(in io.Reader, progress io.Writer) (*report, error) {
	r := &report{tests: map[string]*outcome{}}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		var e event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			fmt.Fprintf(progress, "%s\n", lines.Text()) // compiler output
			continue
		}
		r.addEvent(e, progress)
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("read the tests' output: %w", err)
	}
	return r, nil
}

func (r *report) addEvent(e event, progress io.Writer) {
	top, _, isSubtest := strings.Cut(e.Test, "/")
	if e.Test == "" {
		if e.Action == "fail" {
			r.failedPackages = append(r.failedPackages, e.Package)
		}
		return
	}
	if !faultTest.MatchString(top) {
		return
	}
	key := e.Package + " " + top
	o := r.tests[key]
	if o == nil {
		o = &outcome{name: top}
		r.tests[key] = o
	}
	switch e.Action {
	case "output":
		o.parseOutput(e.Output, progress)
	case "pass", "fail", "skip":
		if !isSubtest {
			o.result = e.Action
			fmt.Fprintf(progress, "%s: %s\n", top, e.Action)
		}
	}
}

// parseOutput extracts the skip reason and the measurements from a line of test output.
func (o *outcome) parseOutput(line string, progress io.Writer) {
	if m := skipLine.FindStringSubmatch(line); m != nil {
		o.skipReason = m[1]
	}
	m := faultLine.FindStringSubmatch(line)
	if m == nil {
		return
	}
	fmt.Fprintf(progress, "  %s\n", strings.TrimSpace(line[strings.Index(line, "fault:"):]))
	number := func(s string) int {
		n, _ := strconv.Atoi(s) // the pattern matches only digits
		return n
	}
	rejoin, _ := strconv.ParseFloat(m[5], 64)
	o.pause, o.failed, o.lost = max(o.pause, number(m[2])), max(o.failed, number(m[3])), max(o.lost, number(m[4]))
	o.rejoin = max(o.rejoin, rejoin)
}

// write prints one line for each fault. It returns an error if the run must fail.
func (r *report) write(w io.Writer) error {
	bad, skipped := 0, 0
	for n := 1; n <= faultCount; n++ {
		text, result := r.summarizeFault(n)
		switch result {
		case "fail":
			bad++
		case "skip":
			skipped++
		}
		if _, err := fmt.Fprintf(w, "F%-3d %s\n", n, text); err != nil {
			return err
		}
	}
	switch {
	case bad > 0:
		return fmt.Errorf("%d of %d faults failed or have no test", bad, faultCount)
	case skipped > maxSkip:
		return fmt.Errorf("%d faults were skipped, but the limit is %d", skipped, maxSkip)
	case len(r.failedPackages) > 0:
		return fmt.Errorf("packages failed: %s", strings.Join(r.failedPackages, ", "))
	}
	return nil
}

// summarizeFault combines the tests of fault n into a line of text and a result, which is pass, fail or skip. The fault passes
// if all of its tests that were not skipped pass.
func (r *report) summarizeFault(n int) (text, result string) {
	var outcomes []*outcome
	for _, o := range r.tests {
		if m := faultTest.FindStringSubmatch(o.name); m[1] == fmt.Sprintf("%02d", n) {
			outcomes = append(outcomes, o)
		}
	}
	if len(outcomes) == 0 {
		return "FAILED: the scenario has no test", "fail"
	}
	slices.SortFunc(outcomes, func(a, b *outcome) int { return strings.Compare(a.name, b.name) })
	sum := outcome{result: "skip"}
	var failed, skipped []string
	for _, o := range outcomes {
		switch o.result {
		case "pass":
			sum.result = "pass"
		case "skip":
			skipped = append(skipped, o.name+": "+o.skipReason)
		default: // includes tests that never finished
			failed = append(failed, o.name)
		}
		sum.pause, sum.lost, sum.rejoin = max(sum.pause, o.pause), max(sum.lost, o.lost), max(sum.rejoin, o.rejoin)
		sum.failed += o.failed
	}
	measurements := fmt.Sprintf("pause %5d ms  failed %d  lost %d  rejoin %4.1f s", sum.pause, sum.failed, sum.lost, sum.rejoin)
	switch {
	case len(failed) > 0:
		return "FAILED   " + measurements + "  " + strings.Join(failed, ", "), "fail"
	case sum.result == "skip":
		return "skipped: " + strings.Join(skipped, "; "), "skip"
	case len(skipped) > 0: // the fault was only partly tested
		measurements += "  (skipped: " + strings.Join(skipped, "; ") + ")"
	}
	return "ok       " + measurements, "pass"
}
