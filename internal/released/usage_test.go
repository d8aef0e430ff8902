package released_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/xpd-platform/xpd"

// blankResultName matches the name that export data gives to a result with a blank name.
var blankResultName = regexp.MustCompile(`#rv\d+`)

// hiddenType matches types that cannot be named from here: unexported types, and types in the internal
// directory of another package.
var hiddenType = regexp.MustCompile(regexp.QuoteMeta(module) + `/[\w/]+(/internal/|\.[a-z])`)

// usage builds a Go file that uses each exported name with the type that the name had in a release.
type usage struct {
	imports map[string]string
	body    bytes.Buffer
}

// movedPackages gives the current paths of internal packages whose types appear in the released API. No external program
// could import these packages, so their paths may change.
var movedPackages = map[string]string{
	module + "/internal/errand":  module + "/internal/dbtrace",
	module + "/internal/keys":    module + "/internal/credentials",
	module + "/internal/explain": module + "/failover/explain",
	module + "/internal/months":  module + "/report/months",
}

func (u *usage) importAlias(p *types.Package) string {
	path := cmp.Or(movedPackages[p.Path()], p.Path())
	if u.imports[path] == "" {
		u.imports[path] = fmt.Sprint("p", len(u.imports))
	}
	return u.imports[path]
}

// addPackage adds a use of every name that p exports.
func (u *usage) addPackage(p *types.Package) {
	for _, name := range p.Scope().Names() {
		o := p.Scope().Lookup(name)
		if !o.Exported() {
			continue
		}
		ref := u.importAlias(p) + "." + name
		switch o := o.(type) {
		case *types.Const:
			as := types.TypeString(o.Type(), u.importAlias)
			if strings.HasPrefix(as, "untyped ") {
				as = ""
			}
			fmt.Fprintf(&u.body, "const _ %s = %s\n", as, ref)
		case *types.Var:
			fmt.Fprintf(&u.body, "var _ *%s = &%s\n", types.TypeString(o.Type(), u.importAlias), ref)
		case *types.Func:
			u.addFunc(ref, o.Signature())
		case *types.TypeName:
			ref, t := instantiate(ref, o.Type())
			u.addMembers(fmt.Sprintf("func _(x *%s) {", ref), t)
			// apidiff does not compare a type that has moved to another package.
			if types.Comparable(t) && !slices.Contains(noLongerComparable, p.Path()+"."+name) {
				fmt.Fprintf(&u.body, "var _ map[%s]bool\n", ref)
			}
		}
	}
}

// addFunc uses a function. A generic function is used inside a function that has the same type parameters.
func (u *usage) addFunc(ref string, s *types.Signature) {
	if s.Results().Len() == 1 && hiddenType.MatchString(s.Results().At(0).Type().String()) {
		u.addHiddenResult(ref, s)
		return
	}
	var names, declarations string
	for p := range s.TypeParams().TypeParams() {
		names += p.Obj().Name() + ","
		declarations += p.Obj().Name() + " " + types.TypeString(p.Constraint(), u.importAlias) + ","
	}
	if names != "" {
		names, declarations = "["+names+"]", "["+declarations+"]"
	}
	plain := types.NewSignatureType(nil, nil, nil, s.Params(), s.Results(), s.Variadic())
	fmt.Fprintf(&u.body, "func _%s() { var _ %s = %s%s }\n", declarations, types.TypeString(plain, u.importAlias), ref, names)
}

// addHiddenResult calls a function whose result type cannot be named, and uses the fields and methods of the result.
func (u *usage) addHiddenResult(ref string, s *types.Signature) {
	var arguments string
	for p := range s.Params().Variables() {
		arguments += "*new(" + types.TypeString(p.Type(), u.importAlias) + "),"
	}
	u.addMembers(fmt.Sprintf("func _() { x := new(%s(%s));", ref, arguments), s.Results().At(0).Type())
}

// instantiate gives a generic type int for each type parameter, and returns any other type unchanged.
func instantiate(ref string, t types.Type) (string, types.Type) {
	named, ok := t.(*types.Named)
	if !ok || named.TypeParams().Len() == 0 {
		return ref, t
	}
	n := named.TypeParams().Len()
	instance, _ := types.Instantiate(nil, named, slices.Repeat([]types.Type{types.Typ[types.Int]}, n), false) // only validation can fail
	return ref + "[" + strings.Repeat("int,", n) + "]", instance
}

// addMembers uses the fields and methods of the type t. opening begins a function in which x has the type *t.
func (u *usage) addMembers(opening string, t types.Type) {
	use := func(o types.Object) {
		switch {
		case !o.Exported():
		case hiddenType.MatchString(o.Type().String()):
			fmt.Fprintf(&u.body, "%s _ = (*x).%s }\n", opening, o.Name())
		default:
			fmt.Fprintf(&u.body, "%s var _ %s = (*x).%s }\n", opening, types.TypeString(o.Type(), u.importAlias), o.Name())
		}
	}
	methods := types.NewMethodSet(types.NewPointer(t))
	switch under := t.Underlying().(type) {
	case *types.Struct:
		for field := range under.Fields() {
			use(field)
		}
	case *types.Interface:
		methods = types.NewMethodSet(t)
	}
	for method := range methods.Methods() {
		use(method.Obj())
	}
}

func (u *usage) renderFile() []byte {
	var b bytes.Buffer
	b.WriteString("package usage\n\n")
	for _, path := range slices.Sorted(maps.Keys(u.imports)) {
		fmt.Fprintf(&b, "import %s %q\n", u.imports[path], path)
	}
	b.Write(blankResultName.ReplaceAll(u.body.Bytes(), []byte("_")))
	return b.Bytes()
}

// compileUsage generates a file that uses every name that the release in source exported, and builds the file against the
// current packages. Unlike apidiff, the compiler accepts a type that became an alias.
func compileUsage(t *testing.T, source string) {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export", "-json=ImportPath,Export,Name", "./...")
	list.Dir = source
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	exports := map[string]string{}
	var public []string
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var p struct{ ImportPath, Export, Name string }
		if err := dec.Decode(&p); err != nil {
			t.Fatal(err)
		}
		exports[p.ImportPath] = p.Export
		if strings.HasPrefix(p.ImportPath, module) && p.Name != "main" && p.Export != "" && !strings.Contains(p.ImportPath, "/internal/") {
			public = append(public, p.ImportPath)
		}
	}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	u := &usage{imports: map[string]string{}}
	for _, path := range public {
		p, err := packages.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		u.addPackage(p)
	}
	dir := t.TempDir()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	file, overlay := filepath.Join(dir, "usage.go"), filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(root, "internal/released/usage/usage.go"): file}})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, u.renderFile(), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(overlay, text, 0o600); err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-overlay", overlay, "-gcflags=-e", "./internal/released/usage")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Errorf("the current packages are incompatible with the release's API: %v\n%s", err, out)
	}
}
