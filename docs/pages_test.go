package docs

import (
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "update the generated samples in the pages")

// pages returns the text of every Markdown file in the repository, by its path from this directory.
func pages(t *testing.T) map[string]string {
	t.Helper()
	found := readFiles(t, func(file string) bool { return filepath.Ext(file) == ".md" })
	if found["../README.md"] == "" {
		t.Fatal("the README is not among the pages")
	}
	return found
}

// readFiles returns the contents of the repository's files that include accepts, by their path from this directory.
// It skips build output, and hidden directories such as those with downloaded tools or a local cluster's data.
func readFiles(t *testing.T, include func(file string) bool) map[string]string {
	t.Helper()
	found := map[string]string{}
	err := filepath.WalkDir("..", func(file string, entry fs.DirEntry, err error) error {
		hidden := file != ".." && file != "../.ci" && strings.HasPrefix(filepath.Base(file), ".")
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (hidden || file == "../bin"):
			return filepath.SkipDir
		case !entry.Type().IsRegular() || filepath.Ext(file) == ".test" || !include(file):
			return nil
		}
		text, err := os.ReadFile(file)
		found[file] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// sample matches a comment that names a golden file of cmd/pgctl, and the code block after the comment.
var sample = regexp.MustCompile(`(?m)^<!-- pgctl (\w+) -->\n(?:    .*\n|\n)*`)

// The pgctl output on every page matches the golden files of pgctl.
func TestPages_samples(t *testing.T) {
	t.Parallel()
	for file, text := range pages(t) {
		want := sample.ReplaceAllStringFunc(text, func(block string) string {
			return renderSample(t, sample.FindStringSubmatch(block)[1])
		})
		if strings.Contains(sample.ReplaceAllString(text, ""), "    $ pgctl") {
			t.Errorf("%s shows pgctl output without naming a golden file, as in <!-- pgctl status_ok -->", file)
		}
		if want == text {
			continue
		}
		if !*update {
			t.Errorf("%s shows outdated pgctl output: run go test ./docs -run Pages -update", file)
		} else if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Error(err)
		}
	}
}

// renderSample formats a golden file as a sample: the command and its stdout, or its stderr if stdout is empty.
func renderSample(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../cmd/pgctl/testdata/" + name + ".txt")
	if err != nil {
		t.Fatal(err)
	}
	body, _, _ := strings.Cut(string(text), "--- exit code")
	command, answer, _ := strings.Cut(body, "\n")
	results, complaints, _ := strings.Cut(answer, "--- stderr\n")
	if results == "" {
		results = complaints
	}
	command = regexp.MustCompile(`--reason (.+)$`).ReplaceAllString(command, "--reason '$1'")
	lines := strings.ReplaceAll("    "+command+"\n"+strings.TrimRight(results, "\n"), "\n", "\n    ")
	return "<!-- pgctl " + name + " -->\n" + strings.ReplaceAll(lines, "\n    \n", "\n\n") + "\n\n"
}

var named = regexp.MustCompile("`([a-z]+/[\\w./-]+)`")

// The files and directories that the development guide names exist.
func TestPages_files(t *testing.T) {
	t.Parallel()
	all := pages(t)
	for _, page := range []string{"architecture.md", "development.md"} {
		for _, found := range named.FindAllStringSubmatch(all["../docs/internals/"+page], -1) {
			if _, err := os.Stat("../" + found[1]); err != nil {
				t.Errorf("%s: %v", page, err)
			}
		}
	}
}
