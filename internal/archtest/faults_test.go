package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// faultTest describes a test that injects one of the faults in docs/internals/testing.md.
type faultTest struct {
	where string // "loopback" or "netns", as in docs/internals/testing.md
	slow  bool   // whether make test-cluster skips the test
}

var (
	faultRow  = regexp.MustCompile(`(?m)^\| F(\d+) [^|]*\|([^|]*)\| (\w+) \|$`)
	faultCell = regexp.MustCompile("`(Test|…)(\\w+)`(\\\\\\*)?")
	faultName = regexp.MustCompile(`^TestF\d\d_`)
)

// The fault table in docs/internals/testing.md lists every fault test and no other, and states correctly where each
// test runs and whether it is slow.
func TestFaultTable(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/internals/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	tests := findFaultTests(t)
	unnamed := maps.Clone(tests)
	rows := faultRow.FindAllStringSubmatch(string(text), -1)
	if len(rows) != 50 {
		t.Errorf("%d faults are in the table, want 50", len(rows))
	}
	for i, row := range rows {
		prefix := fmt.Sprintf("TestF%02d_", i+1)
		if row[1] != fmt.Sprint(i+1) {
			t.Errorf("the row has F%s, want F%d", row[1], i+1)
		}
		cells := faultCell.FindAllStringSubmatch(row[2], -1)
		if len(cells) == 0 {
			t.Errorf("F%d has no test", i+1)
			continue
		}
		var where []string
		for _, cell := range cells {
			name := "Test" + cell[2]
			if cell[1] != "Test" { // The table abbreviates the start of the name with an ellipsis.
				name = findUniqueTest(tests, prefix, cell[2])
			}
			test, ok := tests[name]
			switch {
			case !ok || !strings.HasPrefix(name, prefix):
				t.Errorf("F%d: there is no test %s", i+1, cell[0])
			case test.slow != (cell[3] != ""):
				t.Errorf("F%d: %s is slow: %t, but a star must mark exactly the slow tests", i+1, name, test.slow)
			}
			where = append(where, test.where)
			delete(unnamed, name)
		}
		slices.Sort(where)
		place := where[0]
		if len(slices.Compact(where)) > 1 {
			place = "both"
		}
		if row[3] != place {
			t.Errorf("F%d is tested on %s, not on %s", i+1, place, row[3])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unnamed)) {
		t.Errorf("%s is not in the table", name)
	}
}

// findUniqueTest returns the only test name with the given prefix and suffix, or "" if no unique name matches.
func findUniqueTest(tests map[string]faultTest, prefix, suffix string) string {
	var found []string
	for name := range tests {
		if strings.HasPrefix(name, prefix) && strings.HasSuffix(name, suffix) {
			found = append(found, name)
		}
	}
	if len(found) != 1 {
		return ""
	}
	return found[0]
}

// findFaultTests finds the tests that are named after a fault.
func findFaultTests(t *testing.T) map[string]faultTest {
	t.Helper()
	all := map[string]faultTest{}
	for dir, where := range map[string]string{"../../simulation": "loopback", "../../simulation/backups": "loopback", "../../simulation/netns": "netns"} {
		files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
		if err != nil || len(files) == 0 {
			t.Fatalf("no tests in %s: %v", dir, err)
		}
		for _, file := range files {
			parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, decl := range parsed.Decls {
				if f, ok := decl.(*ast.FuncDecl); ok && faultName.MatchString(f.Name.Name) {
					all[f.Name.Name] = faultTest{where, callsFunction(f, "slow") || callsFunction(f, "skipUnlessSlow")}
				}
			}
		}
	}
	return all
}

// callsFunction reports whether f calls the package-level function with the given name.
func callsFunction(f *ast.FuncDecl, name string) bool {
	found := false
	ast.Inspect(f.Body, func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok {
			if id, ok := call.Fun.(*ast.Ident); ok && id.Name == name {
				found = true
			}
		}
		return true
	})
	return found
}
