package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

// suite is a selection of tests from one package.
type suite struct {
	name    string
	pkg     string
	run     string // pattern of test names
	args    []string
	timeout time.Duration
	live    bool // starts real processes and spends most of its time waiting for them
}

// pureSuites returns the suites that test the failover rules without I/O, the fastest first.
func pureSuites() []suite {
	return []suite{
		{
			name: "tables", pkg: "./failover", timeout: time.Minute,
			run: "^TestStep_|^TestSwitchover$|^TestRestart|^TestRestore|^TestChangesOfMembers$|^TestRemoveMember|^TestForceFailover|^TestAbsences$",
		},
		{name: "histories", pkg: "./failover/failovertest", run: "^TestHistories$", args: []string{"-seeds=1500"}, timeout: 3 * time.Minute},
		{name: "sites", pkg: "./failover/failovertest", run: "^TestTwoSites$", args: []string{"-seeds=500"}, timeout: 5 * time.Minute},
		{name: "search", pkg: "./failover", run: "^TestSyncSet_exhaustive$", timeout: 5 * time.Minute},
		{name: "replacements", pkg: "./failover/failovertest", run: "^TestRestoresAndUpgrades$", args: []string{"-seeds=3000"}, timeout: 5 * time.Minute},
	}
}

// modelSuites returns the suites that compare reports with the reference model: the default seeds on all paths, and more seeds on one
// path for rare stories. Both engines share the mutated SQL, so PostgreSQL is enough.
func modelSuites() []suite {
	model := func(name string, args ...string) suite {
		return suite{
			name: name, pkg: "./cmd/xpd/internal/modelcheck", run: "^TestReports_matchModel$",
			args: append(args, "-narrow=false", "-duckdb=false"), timeout: 10 * time.Minute,
		}
	}
	return []suite{model("model"), model("model-trigger", "-seeds=400", "-path=trigger")}
}

// runner compiles and runs tests, with or without a mutant. It is safe for concurrent use.
type runner struct {
	*module
	dir     string   // directory for test binaries
	passing sync.Map // names of the pure suites that are known to pass without a mutant

	compiling sync.Mutex // The compiler uses all CPUs, and several compilers would starve the running tests.
}

// selectSuites returns the suites that should detect a mutant, in the order in which to run them.
func (r *runner) selectSuites(m mutant) ([]suite, error) {
	if m.killedBy == "" {
		return pureSuites(), nil
	}
	for _, s := range append(pureSuites(), modelSuites()...) {
		if s.name == m.killedBy {
			return []suite{s}, nil
		}
	}
	pkg, err := r.findPackage(m.killedBy)
	return []suite{{name: m.killedBy, pkg: pkg, run: "^" + m.killedBy + "$", timeout: 5 * time.Minute, live: true}}, err
}

// verdict is the result of testing one mutant.
type verdict struct {
	mutant   mutant
	killer   string   // the test that detected the mutant; "" if the mutant survived
	missedBy []string // suites that did not detect the mutant
	took     time.Duration
}

// String formats v as one line.
func (v verdict) String() string {
	outcome, detail := "killed", v.killer
	if v.killer == "" {
		outcome, detail = "SURVIVED", "not detected by "+strings.Join(v.missedBy, ", ")
	}
	return fmt.Sprintf("%-8s  %s  %-55s %5.1f s  %s", outcome, v.mutant.invariant, v.mutant.name, v.took.Seconds(), detail)
}

// testMutant runs the suites in order until one kills the mutant. A suite that also fails without the mutant does not
// count as a kill.
func (r *runner) testMutant(ctx context.Context, m mutant, suites []suite) (v verdict, err error) {
	start := time.Now()
	defer func() { v.took = time.Since(start) }()
	v.mutant = m
	dir, err := os.MkdirTemp(r.dir, "")
	if err != nil {
		return v, err
	}
	defer os.RemoveAll(dir)
	overlay, err := r.writeOverlay(m, dir)
	if err != nil {
		return v, err
	}
	for _, s := range suites {
		if err != nil || v.killer != "" {
			break
		}
		if v.killer, err = r.runSuite(ctx, s, dir, overlay); v.killer == "" || err != nil {
			v.missedBy = append(v.missedBy, s.name)
			continue
		}
		var baselineFailure string
		if baselineFailure, err = r.runBaseline(ctx, s, dir, strings.HasSuffix(v.killer, timeoutSuffix)); baselineFailure != "" {
			v.killer, v.missedBy = "", append(v.missedBy, fmt.Sprintf("%s (%s also fails without the mutant)", s.name, baselineFailure))
		}
	}
	return v, err
}

// runBaseline runs a suite without a mutant and returns the failed test, if any. A pass is cached for all mutants,
// except where machine load can cause failures: live suites are never cached, and rerun forces a new run after a
// timeout.
func (r *runner) runBaseline(ctx context.Context, s suite, dir string, rerun bool) (failed string, err error) {
	if _, passed := r.passing.Load(s.name); passed && !rerun {
		return "", nil
	}
	failed, err = r.runSuite(ctx, s, dir, "")
	if err == nil && failed == "" && !s.live {
		r.passing.Store(s.name, true)
	}
	return failed, err
}

// writeOverlay writes the mutated source and an overlay file into dir, and returns the path for the -overlay flag of go
// test.
func (r *runner) writeOverlay(m mutant, dir string) (string, error) {
	file, changed, err := m.apply(r.code)
	if err != nil {
		return "", err
	}
	mutated, overlay := filepath.Join(dir, "mutated.go"), filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(r.root, file): mutated}})
	return overlay, errors.Join(err, os.WriteFile(mutated, []byte(changed), 0o600), os.WriteFile(overlay, text, 0o600))
}

// compileTests returns the test binary of a package. All mutants share the binary that has no overlay.
func (r *runner) compileTests(ctx context.Context, pkg, dir, overlay string) (string, error) {
	r.compiling.Lock()
	defer r.compiling.Unlock()
	binary := filepath.Join(dir, "suite.test")
	if overlay == "" {
		binary = filepath.Join(r.dir, "baseline", pkg, "suite.test")
		if _, err := os.Stat(binary); err == nil {
			return binary, nil
		}
	}
	compile := exec.CommandContext(ctx, "go", "test", "-vet=off", "-c", "-o", binary, "-overlay", overlay, "-ldflags=-s -w", pkg)
	compile.Dir = r.root
	if out, err := compile.CombinedOutput(); err != nil {
		return "", errors.Join(ctx.Err(), fmt.Errorf("compile tests of %s: %w\n%s", pkg, err, out))
	}
	return binary, nil
}

// runSuite compiles a suite and runs it. overlay is the result of writeOverlay, or "" to test without a mutant.
// runSuite returns the failed test, or "" if the suite passed.
func (r *runner) runSuite(ctx context.Context, s suite, dir, overlay string) (string, error) {
	binary, err := r.compileTests(ctx, s.pkg, dir, overlay)
	if err != nil {
		return "", err
	}
	args := []string{"-test.run", s.run, "-test.failfast", "-test.timeout", s.timeout.String()}
	cmd := exec.CommandContext(ctx, binary, append(args, s.args...)...)
	cmd.Dir = filepath.Join(r.root, s.pkg)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err = cmd.Run()
	if _, failed := errors.AsType[*exec.ExitError](err); failed && ctx.Err() == nil {
		return findFailedTest(s, out.String()), nil
	}
	return "", errors.Join(ctx.Err(), err)
}

var (
	failedTest   = regexp.MustCompile(`(?m)^\s*--- FAIL: (\S+)`)
	failedSeed   = regexp.MustCompile(`seed \d+, \d nodes: at [0-9.]+s: \w+`)
	timedOutTest = regexp.MustCompile(`(?m)running tests:\n\s+(\S+)`)
)

// timeoutSuffix marks a test that was still running when the suite timed out.
const timeoutSuffix = " (timed out)"

// findFailedTest extracts the first innermost failed test from the output, with the seed if the test is a simulated
// history.
func findFailedTest(s suite, out string) string {
	if m := timedOutTest.FindStringSubmatch(out); m != nil {
		return m[1] + timeoutSuffix
	}
	name := s.name + " (panic)"
	for i, m := range failedTest.FindAllStringSubmatch(out, -1) {
		if i == 0 || strings.HasPrefix(m[1], name+"/") {
			name = m[1]
		}
	}
	if seed := failedSeed.FindString(out); seed != "" {
		name += " (" + seed + ")"
	}
	return name
}
