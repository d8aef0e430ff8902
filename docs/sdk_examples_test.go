package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestSDKPages_goExamplesCompile builds every Go example of the SDK pages in a separate module that
// gets xpd through a replace directive, as sdks/go.md instructs. Examples that are tests also run.
func TestSDKPages_goExamplesCompile(t *testing.T) {
	t.Parallel()
	module := newSDKModule(t)
	goBlock := regexp.MustCompile("(?s)```go\n(.*?)```")
	for _, page := range []string{"go", "local-evaluation", "openfeature", "browser"} {
		blocks := goBlock.FindAllStringSubmatch(readSDKFile(t, "sdks/"+page+".md"), -1)
		if len(blocks) == 0 {
			t.Errorf("sdks/%s.md has no Go example", page)
		}
		for i, block := range blocks {
			name := "example.go"
			if strings.Contains(block[1], `"testing"`) {
				name = "example_test.go"
			}
			writeSDKFile(t, filepath.Join(module, fmt.Sprintf("%s-%d", page, i+1), name), block[1])
		}
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "./...")
	cmd.Dir = module
	cmd.Env = append(os.Environ(), "GOWORK=off")
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("the examples fail (each directory is named after its page): %v\n%s", err, output)
	}
}

// newSDKModule creates an application module and returns its directory. The module copies xpd's
// requirements and checksums, so that building it needs no other versions of the dependencies.
func newSDKModule(t *testing.T) string {
	t.Helper()
	const xpd = "github.com/xpd-platform/xpd"
	checkout, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	goMod := strings.Replace(readSDKFile(t, "../go.mod"), "module "+xpd, "module example.com/shop", 1)
	goMod += fmt.Sprintf("\nrequire %s v0.0.0\n\nreplace %[1]s => %q\n", xpd, checkout)
	dir := t.TempDir()
	writeSDKFile(t, filepath.Join(dir, "go.mod"), goMod)
	writeSDKFile(t, filepath.Join(dir, "go.sum"), readSDKFile(t, "../go.sum"))
	return dir
}

func readSDKFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writeSDKFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
