package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"
)

// maxMethods bounds a type: past it, nobody can tell which of its methods matter for a change.
// Those that it gets by embedding count too.
const maxMethods = 40

// larger names the types that have more, and how many. A number here may only shrink.
var larger = map[string]int{
	"client.Client":                   61,
	"cmd/xpd/internal/daemon.chores":  54,
	"cmd/xpd/internal/daemon.daemon":  51,
	"experiment/pgstore.Flags":        57,
	"experiment/pgstore.Store":        56,
	"failover.assessment":             84,
	"failover.decision":               128,
	"failover.draft":                  80,
	"failover.planning":               144,
	"failover.request":                138,
	"failover.succession":             62,
	"failover.trialRunner":            162,
	"failover.upkeep":                 97,
	"failover/failovertest.cluster":   68,
	"failover/failovertest.node":      95,
	"failover/httpapi.server":         52,
	"failover/httpapi.trials":         56,
	"simulation/localcluster.Cluster": 55,
}

func TestMethodsOfTypes(t *testing.T) {
	t.Parallel()
	found := countMethods(t)
	for name, n := range found {
		if _, known := larger[name]; !known && n > maxMethods {
			t.Errorf("%s has %d methods, at most %d: take out a type or a package", name, n, maxMethods)
		}
	}
	for name, most := range larger {
		switch n := found[name]; {
		case n <= maxMethods:
			t.Errorf("%s has %d methods: it needs no exception any more", name, n)
		case n < most:
			t.Errorf("%s has %d methods: lower the %d that this file allows it", name, n, most)
		case n > most:
			t.Errorf("%s has %d methods, it had %d and may only shrink: take out a type or a package", name, n, most)
		}
	}
}

// countMethods returns the size of the method set of each type of the module.
func countMethods(t *testing.T) map[string]int {
	t.Helper()
	d := declarations{files: token.NewFileSet(), listed: map[string]listed{}, checked: map[string]*types.Package{}}
	for _, p := range list(t) {
		d.listed[p.ImportPath] = p
	}
	found := map[string]int{}
	for path := range d.listed {
		pkg, err := d.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range pkg.Scope().Names() {
			if of, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok && !of.IsAlias() {
				found[strings.TrimPrefix(path, module+"/")+"."+name] = types.NewMethodSet(types.NewPointer(of.Type())).Len()
			}
		}
	}
	return found
}

// declarations imports the module's packages from their source. It leaves out other modules and
// the standard library, so nothing has to be compiled, and their methods do not count.
type declarations struct {
	files   *token.FileSet
	listed  map[string]listed
	checked map[string]*types.Package
}

func (d declarations) Import(path string) (*types.Package, error) {
	if pkg, ok := d.checked[path]; ok {
		return pkg, nil
	}
	p, ok := d.listed[path]
	if !ok {
		return nil, fmt.Errorf("%s is not of this module", path)
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(d.files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	config := types.Config{Importer: d, IgnoreFuncBodies: true, Error: func(error) {}}
	d.checked[path], _ = config.Check(path, d.files, files, nil) // it complains of what was left out
	return d.checked[path], nil
}
