package docs

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
)

// The first program of the Go SDK's page compiles, prints the assigned treatment, and delivers its exposure and its purchase.
func TestSDKPages_firstGoProgram(t *testing.T) {
	t.Parallel()
	service := clienttest.New()
	service.Assign("checkout_button", "green", map[string]any{"button": "green"})
	node := httptest.NewServer(service)
	defer node.Close()
	program := buildFirstGoProgram(t, node.URL)

	// On a busy machine the program can hit its 300 ms timeout and print the default. Each run sends one purchase.
	const want, maxRuns = "button: green\n", 20
	output, runs := "", 0
	for ; output != want && runs < maxRuns; runs++ {
		run := exec.CommandContext(t.Context(), program)
		run.Dir = filepath.Dir(program)
		out, err := run.CombinedOutput()
		if output = string(out); err != nil {
			t.Fatalf("the program failed: %v\n%s", err, out)
		}
	}
	if output != want {
		t.Errorf("the program printed %q, want %q", output, want)
	}
	if !service.Exposed(client.Unit{Type: "user", ID: "bob"}, "checkout_button") {
		t.Error("the program recorded no exposure")
	}
	if events := service.Events(); len(events) != runs {
		t.Errorf("the events are %v, want one purchase from each of %d runs", events, runs)
	}
}

// buildFirstGoProgram compiles the page's first Go block with url in place of the nodes of make run, and returns the binary's path.
func buildFirstGoProgram(t *testing.T, url string) string {
	t.Helper()
	code := regexp.MustCompile("(?s)```go\n(.*?)```").FindStringSubmatch(pages(t)["../docs/sdks/go.md"])
	if code == nil {
		t.Fatal("the page has no Go block")
	}
	program := filepath.Join(t.TempDir(), "example")
	source := regexp.MustCompile(`http://localhost:830\d`).ReplaceAllLiteralString(code[1], url)
	if err := os.WriteFile(program+".go", []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, program+".go").CombinedOutput(); err != nil {
		t.Fatalf("build the program: %v\n%s", err, out)
	}
	return program
}
