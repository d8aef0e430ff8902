package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// runGoTest runs the real go test -json on a package with the given test functions, and returns
// the path of its output.
func runGoTest(t *testing.T, functions string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":    "module sample\n",
		"a_test.go": "package sample\nimport (\"os\"; \"testing\")\nvar _ = os.Exit\n" + functions,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-json", "-vet=off")
	cmd.Dir = dir
	events, _ := cmd.Output() // some samples fail on purpose
	path := filepath.Join(dir, "events.json")
	if err := os.WriteFile(path, events, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSummarize(t *testing.T) {
	t.Parallel()
	const passes = "func TestA(t *testing.T) {}\n"
	for _, tt := range []struct {
		name, functions, want string
		fails, failsInCI      bool
	}{
		{
			name:      "expected skip after a log message",
			functions: passes + `func TestB(t *testing.T) { t.Log("first"); t.Skip("make hosts runs this test") }`,
			want:      "Skipped (make hosts runs this test):\n  sample TestB\n\n1 passed, 0 failed, 1 skipped\n",
		},
		{
			name:      "unexpected skip of a subtest",
			functions: `func TestB(t *testing.T) { t.Run("c", func(t *testing.T) { t.Skip("no browser") }) }`,
			want:      "Skipped UNEXPECTEDLY (no browser):\n  sample TestB/c\n", failsInCI: true,
		},
		{
			name: "skip without a reason", functions: passes + `func TestB(t *testing.T) { t.SkipNow() }`,
			want: "Skipped UNEXPECTEDLY (no reason given)", failsInCI: true,
		},
		{
			name: "failure", functions: passes + `func TestB(t *testing.T) { t.Fail() }`,
			want: "Failed:\n  sample TestB\n\n1 passed, 1 failed, 0 skipped\n", fails: true, failsInCI: true,
		},
		{
			name: "crash", functions: passes + `func TestB(t *testing.T) { os.Exit(3) }`,
			want: "sample TestB (did not finish)", fails: true, failsInCI: true,
		},
		{name: "compile error", functions: "func TestA(t *testing.T) { missing() }", want: "Failed:\n  sample\n", fails: true, failsInCI: true},
		{name: "no tests", functions: "var _ testing.T", want: "0 passed, 0 failed, 0 skipped\n", fails: true, failsInCI: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			path := runGoTest(t, tt.functions)
			for strict, wantError := range map[bool]bool{false: tt.fails, true: tt.failsInCI} {
				var out strings.Builder
				err := summarize(&out, []string{path}, strict)
				if (err != nil) != wantError || !strings.Contains(out.String(), tt.want) {
					t.Errorf("strict %t: error %v, want an error: %t; want %q in:\n%s", strict, err, wantError, tt.want, &out)
				}
			}
		})
	}
}
