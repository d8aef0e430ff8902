package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// Every mutant matches the current source. If you change a line that a mutant replaces, update mutants.txt.
func TestMutants_areInTheSource(t *testing.T) {
	t.Parallel()
	mutants, err := parseMutants(catalogue)
	if err != nil {
		t.Fatal(err)
	}
	source, err := readModule("../..")
	if err != nil {
		t.Fatal(err)
	}
	j := &runner{module: source}
	for _, m := range mutants {
		if _, _, err := m.apply(source.code); err != nil {
			t.Error(err)
		}
		if _, err := j.selectSuites(m); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}

// Only a test that fails because of a mutant kills it. A test that also fails or hangs without the mutant does not.
func TestRunner(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module example.com/m\n\ngo 1.26\n",
		"p/p.go": "package p\n\nfunc ends() bool { return true }\n\nfunc two() int {\n\treturn 1 +\n\t\t1\n}\n\nfunc one() int { return 1 }\n",
		"q/q_test.go": `package q

import "testing"

func TestMachine(t *testing.T) { select {} }

func TestBroken(t *testing.T) { t.Error("whatever") }
`,
		"p/p_test.go": `package p

import "testing"

func TestEnd(t *testing.T) {
	if !ends() {
		select {}
	}
}

func TestSum(t *testing.T) {
	t.Run("of two", func(t *testing.T) {
		if two() != 2 {
			t.Error("wrong")
		}
	})
}
`,
	} {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	source, err := readModule(root)
	if err != nil {
		t.Fatal(err)
	}
	j := &runner{module: source, dir: t.TempDir()}
	wrong := mutant{name: "wrong", function: "two", old: "1 + 1", new: "3"}
	endless := mutant{name: "endless", old: "return true", new: "return false"}
	for _, test := range []struct {
		mutant mutant
		suite  suite
		want   string // the test that kills the mutant
	}{
		{wrong, suite{pkg: "./p", run: "^TestSum$", timeout: time.Minute}, "TestSum/of_two"},
		{wrong, suite{pkg: "./p", run: "^TestEnd$", timeout: time.Minute}, ""},
		{wrong, suite{pkg: "./q", run: "^TestBroken$", timeout: time.Minute}, ""},
		{endless, suite{pkg: "./p", run: "^TestEnd$", timeout: time.Second}, "TestEnd (timed out)"},
		{endless, suite{pkg: "./q", run: "^TestMachine$", timeout: time.Second}, ""},
	} {
		test.suite.name = test.suite.run
		v, err := j.testMutant(t.Context(), test.mutant, []suite{test.suite})
		if err != nil {
			t.Fatal(err)
		}
		if v.killer != test.want {
			t.Errorf("%s: killed by %q, want %q", test.mutant.name, v.killer, test.want)
		}
	}
}

// The suite of table tests is fast enough to run against one real mutant in every test run.
func TestRunner_tables(t *testing.T) {
	t.Parallel()
	mutants, err := parseMutants(catalogue)
	if err != nil {
		t.Fatal(err)
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	source, err := readModule(root)
	if err != nil {
		t.Fatal(err)
	}
	j := &runner{module: source, dir: t.TempDir()}
	for _, m := range mutants {
		if m.name != "recruit one fewer" {
			continue
		}
		v, err := j.testMutant(t.Context(), m, pureSuites()[:1])
		if err != nil {
			t.Fatal(err)
		}
		// Several parallel tests detect the mutant, and any of them may fail first.
		if test, _, _ := strings.Cut(v.killer, "/"); !regexp.MustCompile(pureSuites()[0].run).MatchString(test) {
			t.Errorf("%s; want it killed by a table", v)
		}
		return
	}
	t.Error("there is no such mutant")
}
