package archtest

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"
)

// maxLines limits the length of a Go file, including test files. Blank lines and comments count, as with wc -l.
const maxLines = 500

// vagueNames lists package names that do not describe what a package provides.
var vagueNames = []string{
	"base", "common", "helper", "helpers", "interfaces", "lib", "misc", "models",
	"repository", "service", "shared", "tools", "types", "util", "utils",
}

func TestPackageNames(t *testing.T) {
	t.Parallel()
	for _, p := range listPackages(t) {
		for _, name := range []string{p.Name, path.Base(p.ImportPath)} {
			if slices.Contains(vagueNames, name) {
				t.Errorf("%s: name a package by what it provides, not %q", p.ImportPath, name)
				break
			}
		}
	}
}

func TestFileLengths(t *testing.T) {
	t.Parallel()
	for _, p := range listPackages(t) {
		for _, file := range slices.Concat(p.GoFiles, p.IgnoredGoFiles, p.TestGoFiles, p.XTestGoFiles) {
			text, err := os.ReadFile(filepath.Join(p.Dir, file))
			if err != nil {
				t.Fatal(err)
			}
			if n := bytes.Count(text, []byte("\n")); n > maxLines {
				t.Errorf("%s/%s: %d lines, at most %d; split it by topic", p.ImportPath, file, n, maxLines)
			}
		}
	}
}

// TestDomainStartsNoGoroutine covers what the import rules cannot: a go statement
// needs no import.
func TestDomainStartsNoGoroutine(t *testing.T) {
	t.Parallel()
	for _, p := range listPackages(t) {
		if !isPure(relativeDir(p.ImportPath)) {
			continue
		}
		files := token.NewFileSet()
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(file, func(n ast.Node) bool {
				if s, ok := n.(*ast.GoStmt); ok {
					t.Errorf("%s: domain packages start no goroutine", files.Position(s.Pos()))
				}
				return true
			})
		}
	}
}
