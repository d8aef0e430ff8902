package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/simulation/clustertest"
)

// The commands of the import page's first example, run in order in a shell, produce a report on the imported file.
func TestImport_example(t *testing.T) {
	t.Parallel()
	url, dir := apitest.Serve(t, pgtest.New(t)).URL, t.TempDir()
	if err := os.Symlink(filepath.Dir(clustertest.Program(t, "xpd")), filepath.Join(dir, "bin")); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile("data/import.md")
	if err != nil {
		t.Fatal(err)
	}
	said := ""
	for _, block := range regexp.MustCompile(`(?m)(^    .*\n)+`).FindAllString(string(text), -1) {
		command := strings.TrimSpace(strings.ReplaceAll("\n"+block, "\n    ", "\n"))
		if strings.HasPrefix(command, "curl ") {
			paste(t, url, command)
			continue
		}
		shell := exec.CommandContext(t.Context(), "sh", "-ec", command)
		shell.Dir, shell.Env = dir, append(os.Environ(), "XPD_SERVER="+url)
		out, err := shell.CombinedOutput()
		if err != nil {
			t.Fatalf("%s\n%v\n%s", command, err, out)
		}
		said = string(out)
	}
	for _, want := range []string{"old", "new", "signed_up"} {
		if !strings.Contains(said, want) {
			t.Errorf("the output of the last command lacks %s:\n%s", want, said)
		}
	}
}
