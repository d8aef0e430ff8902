package quickstart

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// step is a bash block of the tutorial.
type step struct {
	command string
	sample  string // the text block that directly follows the command, if any
	output  string // what the command printed
}

// The tutorial's commands, run in order in one shell, print the output that the page shows and have the effects that it claims.
func TestQuickstart(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("starts a cluster of real processes")
	}
	if _, err := exec.LookPath("python3"); err != nil && os.Getenv("CI") != "true" {
		t.Skip("the tutorial needs Python")
	}
	steps := readSteps(t)
	if len(steps) == 0 || steps[0].command != "make run\n" {
		t.Fatal("the tutorial must start with make run, which this test replaces with xpd local on free ports")
	}
	steps = steps[1:]
	dir := prepareCheckout(t)
	ports, welcome := startLocal(t, dir)
	for _, variable := range []string{"XPD_SERVER", "PGCTL_SERVER"} { // without these, the programs use the default port
		if want := "export " + variable + "=http://127.0.0.1:" + ports[0]; !strings.Contains(welcome, want) {
			t.Errorf("xpd local did not print %q:\n%s", want, welcome)
		}
	}
	runSteps(t, dir, ports, steps)

	for _, s := range steps {
		t.Logf("$ %s%s", s.command, s.output)
		if s.sample != "" && !matchesSample(s.sample, s.output) {
			t.Errorf("the page shows other output for:\n%sgot:\n%s\nthe page shows:\n%s", s.command, s.output, s.sample)
		}
	}

	// matchesSample ignores numbers and names that differ between runs, so check the important ones here.
	if before, after := findTwice(t, steps, "bin/pgctl status\n", `primary n\d`); before == after {
		t.Errorf("the status shows %s both before and after the failover", before)
	}
	if before, after := findTwice(t, steps, "bin/xpd report", `(?m)^shown beats hidden .*`); before != after {
		t.Errorf("the failover changed the result from %q to %q", before, after)
	}
	if before, after := findTwice(t, steps, "bin/xpd report", `(?m)^hidden \(control\) +1 +\d+ +\d+`); lastField(before) != lastField(after) {
		t.Errorf("the failover changed the exposed users from %q to %q", before, after)
	}

	// make run serves reports from the engine without any set-up. PostgreSQL answers until the columnar copy is built.
	runShell(t, dir, "export XPD_SERVER=127.0.0.1:"+strings.Join(ports, ",127.0.0.1:")+`
timeout 60 sh -c 'until bin/xpd report banner_test --json | grep -q "engine.*duckdb"; do echo no report from the engine; sleep 1; done'`)
}

func readSteps(t *testing.T) []step {
	t.Helper()
	page, err := os.ReadFile("../../docs/quickstart.md")
	if err != nil {
		t.Fatal(err)
	}
	var steps []step
	for _, match := range regexp.MustCompile("(?s)```bash\n(.*?)```\n(?:\n```text\n(.*?)```)?").FindAllStringSubmatch(string(page), -1) {
		steps = append(steps, step{command: match[1], sample: match[2]})
	}
	return steps
}

// runSteps runs the commands in one shell, with ports in place of 8301 to 8303, and stores the output of each step.
func runSteps(t *testing.T, dir string, ports []string, steps []step) {
	t.Helper()
	const separator = "=== end of step ==="
	var script strings.Builder
	for _, s := range steps {
		script.WriteString(s.command + "echo '" + separator + "'\n")
	}
	usePorts := strings.NewReplacer(":8301", ":"+ports[0], ":8302", ":"+ports[1], ":8303", ":"+ports[2])
	outputs := strings.Split(runShell(t, dir, usePorts.Replace(script.String())), separator+"\n")
	for i := range steps {
		steps[i].output = outputs[i]
	}
}

// findTwice returns the match of pattern in the output of each of the two steps whose command contains command.
func findTwice(t *testing.T, steps []step, command, pattern string) (first, second string) {
	t.Helper()
	var found []string
	for _, s := range steps {
		if match := regexp.MustCompile(pattern).FindString(s.output); match != "" && strings.Contains(s.command, command) {
			found = append(found, match)
		}
	}
	if len(found) != 2 {
		t.Fatalf("found %q in the output of %q, want two matches of %s", found, command, pattern)
	}
	return found[0], found[1]
}

func lastField(line string) string { return line[strings.LastIndex(line, " ")+1:] }

// variable matches what differs between runs: numbers with their comparison signs, and column widths.
var variable = regexp.MustCompile(`[\s<>=]*\d+(?:[.,]\d+)*|\s+`)

// matchesSample reports whether output has the text of sample, in which "..." stands for any text.
func matchesSample(sample, output string) bool {
	parts := strings.Split(variable.ReplaceAllString(sample, ""), "...")
	for i, part := range parts {
		parts[i] = regexp.QuoteMeta(part)
	}
	return regexp.MustCompile("^" + strings.Join(parts, ".*") + "$").MatchString(variable.ReplaceAllString(output, ""))
}

func TestMatchesSample(t *testing.T) {
	t.Parallel()
	const sample = "epoch 1, primary n1\n...\nlift  12.5 %\n"
	for output, want := range map[string]bool{
		"epoch 22, primary n3\nmore\nlines\nlift 7 %\n": true,
		"epoch 1, standby n1\nlift 12.5 %\n":            false,
		"epoch 1, primary n1\nlift 12.5 %\nerror\n":     false,
		"": false,
	} {
		if got := matchesSample(sample, output); got != want {
			t.Errorf("matchesSample(%q) = %v, want %v", output, got, want)
		}
	}
}
