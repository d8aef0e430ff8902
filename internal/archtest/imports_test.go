// Package archtest holds the tests that keep the module in the shape its design
// gives it: who may import whom, how packages are named, how long a file may get.
// It has no code of its own and nothing imports it.
package archtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const module = "github.com/xpd-platform/xpd"

// floors are the top-level folders, the lowest first. Nobody imports upward: a package imports
// from its own folder and from those before it.
var floors = []string{
	"internal", "migrations", "pgcluster", "experiment", "stats", "tabular", "failover", "notify", "pipeline", "tuning", "report", "api", "client", "feed", "recommend", "console", "simulation", "cmd",
}

// pure are the domain packages. They import each other, gonum and the standard library without
// its effects.
var pure = []string{
	"experiment", "experiment/flags", "experiment/internal/bucketing", "experiment/internal/clientinput", "experiment/wire", "failover", "failover/explain", "failover/wire", "internal/backoff", "internal/finding", "internal/words", "notify", "pgcluster", "pipeline", "stats", "stats/figure",
	"tuning", "tuning/activity", "tuning/checks", "tuning/internal/redundant", "tuning/queries", "simulation/oracle", "simulation/world",
	"report/content", "report/internal/analysis", "report/internal/power", "internal/sheet", "recommend",
	"feed/wire", "recommend/wire",
}

// effects are the parts of the standard library that reach outside the process,
// or hide state inside it. Domain packages get their input as arguments instead.
// Not listed are net, for its parsers of addresses, and log/slog, for LogValue.
var effects = []string{
	"crypto/rand", "database/sql", "log", "math/rand", "net/http", "os", "os/exec",
	"os/signal", "os/user", "runtime", "sync", "sync/atomic", "syscall", "unsafe",
}

// listed is the part of go list's description of a package that the tests read.
type listed struct {
	ImportPath string
	Name       string
	Dir        string

	Imports, TestImports, XTestImports, Deps           []string
	GoFiles, IgnoredGoFiles, TestGoFiles, XTestGoFiles []string
}

// list returns every package of the module, including the packages
// that do not compile: the build says so itself. It reads no version control: git
// may refuse to, in a checkout that another user owns.
func list(t *testing.T) []listed {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-e", "-buildvcs=false", "-json", module+"/...")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, stderr.String())
	}
	var pkgs []listed
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listed
		err := dec.Decode(&p)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("decode what go list printed: %v", err)
		}
		pkgs = append(pkgs, p)
	}
	if !slices.ContainsFunc(pkgs, func(p listed) bool { return p.ImportPath == module+"/internal/archtest" }) {
		t.Fatalf("go list did not even find this package among %d", len(pkgs))
	}
	return pkgs
}

// Run it with -count=1: Go's test cache does not see the files that go list reads.
func TestImports(t *testing.T) {
	t.Parallel()
	for _, p := range list(t) {
		for _, complaint := range checkPackage(p) {
			t.Error(complaint)
		}
	}
}

// TestClientHasFewDependencies limits the third-party modules that applications link through the SDK.
func TestClientHasFewDependencies(t *testing.T) {
	t.Parallel()
	allowed := map[string][]string{
		"client": nil,
		"client/clienttest": {
			// The HTTP handlers import these modules.
			"github.com/go-chi/chi", "github.com/go-chi/cors", "github.com/google/uuid", "github.com/hashicorp/golang-lru",
			"github.com/prometheus/client_golang", "golang.org/x/sync", "golang.org/x/text",
			// The Prometheus client imports these modules.
			"github.com/beorn7/perks", "github.com/cespare/xxhash", "github.com/munnerz/goautoneg", "github.com/prometheus/client_model",
			"github.com/prometheus/common", "github.com/prometheus/procfs", "golang.org/x/sys", "google.golang.org/protobuf",
		},
	}
	for _, p := range list(t) {
		modules, limited := allowed[local(p.ImportPath)]
		if !limited {
			continue
		}
		for _, dep := range p.Deps {
			isAllowed := slices.ContainsFunc(modules, func(m string) bool { return strings.HasPrefix(dep+"/", m+"/") })
			if !isStandard(dep) && local(dep) == "" && !isAllowed {
				t.Errorf("%s links %s", p.ImportPath, dep)
			}
		}
	}
}

// checkPackage returns what is wrong with the place and the imports of p. Tests
// may import more than the code beside them: real neighbours, whole daemons.
func checkPackage(p listed) []string {
	var bad []string
	from := local(p.ImportPath)
	if len(p.GoFiles) > 0 && floor(from) < 0 {
		bad = append(bad, fmt.Sprintf("%s: not in a top-level folder that the design knows", p.ImportPath))
	}
	for _, imp := range p.Imports {
		if why := checkImport(from, imp); why != "" {
			bad = append(bad, fmt.Sprintf("%s imports %s: %s", from, imp, why))
		}
	}
	return bad
}

// checkImport returns why the package in folder from must not import imp, or "".
func checkImport(from, imp string) string {
	to := local(imp)
	switch {
	case floor(to) > floor(from) && !namesNodes(from, to) && !aliasesTypes(from, to):
		return "nobody imports upward"
	case to == "internal/pgtest" && !strings.HasSuffix(from, "/apitest") && !strings.HasSuffix(from, "/storetest"), to == "internal/route/openapitest":
		return "only tests may use test support"
	case siblings(from, to) && from != "tuning/tuningbench": // a laboratory, which measures with the adapters
		return "adapters of one domain package do not know each other"
	case from == "simulation/oracle" && (to == "experiment" || to == "stats"):
		return "the oracle must not know how the product decides"
	case (from == "feed" || from == "recommend") && to == "client":
		return "a feature declares its own JSON types"
	case !isPure(from):
		return ""
	case slices.Contains(effects, imp):
		return "domain packages take time, randomness and observations as arguments"
	case !isStandard(imp) && !isPure(to) && to != "client" && !strings.HasPrefix(imp, "gonum.org/v1/gonum/"): // models of simulation speak in the client's types
		return "domain packages import no adapter and no library"
	}
	return ""
}

// floor is below 0 for what is in none of the floors.
func floor(folder string) int { return slices.Index(floors, firstFolder(folder)) }

func isPure(folder string) bool { return slices.Contains(pure, folder) }

// aliasesTypes is an exception: the client aliases the JSON types of features that come later.
func aliasesTypes(from, to string) bool {
	return from == "client" && strings.HasSuffix(to, "/wire") && isPure(to)
}

// namesNodes is an exception: tokens, certificates and findings identify nodes.
func namesNodes(from, to string) bool {
	return to == "pgcluster" && (from == "internal/access" || from == "internal/certs" || from == "internal/finding")
}

// siblings reports whether a and b lie in two different sub-folders of one
// domain package. What is in its internal folder, or as pure as itself, is there for all of them.
func siblings(a, b string) bool {
	parentA, restA, okA := strings.Cut(a, "/")
	parentB, restB, okB := strings.Cut(b, "/")
	return okA && okB && isPure(parentA) && !isPure(b) && parentA == parentB && firstFolder(restA) != firstFolder(restB) && firstFolder(restB) != "internal"
}

// local returns the folder, below the module's root, of a package of this module,
// and "" for the root and for packages of others.
func local(importPath string) string {
	folder, _ := strings.CutPrefix(importPath, module+"/")
	if folder == importPath {
		return ""
	}
	return folder
}

// isStandard holds because every other import path starts with a host name.
func isStandard(imp string) bool {
	return !strings.Contains(firstFolder(imp), ".")
}

func firstFolder(path string) string {
	first, _, _ := strings.Cut(path, "/")
	return first
}

// TestCheckPackage shows that each rule can fail.
func TestCheckPackage(t *testing.T) {
	t.Parallel()
	const m = module + "/"
	tests := []struct {
		name string
		pkg  listed
		want []string
	}{
		{
			name: "an adapter imports its parent, another domain and a library",
			pkg:  listed{ImportPath: m + "failover/controller", Imports: []string{m + "failover", m + "pgcluster", "log/slog", "github.com/hashicorp/raft"}},
		},
		{
			name: "allowed edges of domain packages",
			pkg:  listed{ImportPath: m + "failover", Imports: []string{m + "pgcluster", "slices"}},
		},
		{
			name: "stats may use gonum",
			pkg:  listed{ImportPath: m + "stats", Imports: []string{"gonum.org/v1/gonum/stat/distuv"}},
		},
		{
			name: "stats may use nothing else",
			pkg:  listed{ImportPath: m + "stats", Imports: []string{"gonum.org/v1/plot", m + "pgcluster/pool"}},
			want: []string{
				"stats imports gonum.org/v1/plot: domain packages import no adapter and no library",
				"stats imports " + m + "pgcluster/pool: domain packages import no adapter and no library",
			},
		},
		{
			name: "the vocabulary imports a domain package",
			pkg:  listed{ImportPath: m + "pgcluster", Imports: []string{m + "failover"}},
			want: []string{"pgcluster imports " + m + "failover: nobody imports upward"},
		},
		{
			name: "a domain package imports its own adapter",
			pkg:  listed{ImportPath: m + "experiment", Imports: []string{m + "experiment/pgstore"}},
			want: []string{"experiment imports " + m + "experiment/pgstore: domain packages import no adapter and no library"},
		},
		{
			name: "a domain package does input and output",
			pkg:  listed{ImportPath: m + "tuning", Imports: []string{"os"}},
			want: []string{"tuning imports os: domain packages take time, randomness and observations as arguments"},
		},
		{
			name: "an adapter imports its sibling's insides",
			pkg:  listed{ImportPath: m + "pgcluster/pool", Imports: []string{m + "pgcluster/agent/postmaster"}},
			want: []string{"pgcluster/pool imports " + m + "pgcluster/agent/postmaster: adapters of one domain package do not know each other"},
		},
		{
			name: "an adapter imports what is there for all adapters",
			pkg:  listed{ImportPath: m + "pgcluster/agent", Imports: []string{m + "pgcluster/internal/wal"}},
		},
		{
			name: "what is there for all adapters imports one of them",
			pkg:  listed{ImportPath: m + "pgcluster/internal/wal", Imports: []string{m + "pgcluster/agent"}},
			want: []string{"pgcluster/internal/wal imports " + m + "pgcluster/agent: adapters of one domain package do not know each other"},
		},
		{
			name: "a package imports its own sub-folder, tests import a sibling",
			pkg: listed{
				ImportPath: m + "failover/raftstore", Imports: []string{m + "failover/raftstore/wire"},
				XTestImports: []string{m + "failover/controller", m + "internal/pgtest", m + "cmd/xpd/internal/daemon"},
			},
		},
		{
			name: "production code uses test support",
			pkg:  listed{ImportPath: m + "simulation", Imports: []string{m + "internal/pgtest"}},
			want: []string{"simulation imports " + m + "internal/pgtest: only tests may use test support"},
		},
		{
			name: "what everybody uses imports one of its users",
			pkg:  listed{ImportPath: m + "internal/access", Imports: []string{m + "pgcluster", m + "experiment"}},
			want: []string{"internal/access imports " + m + "experiment: nobody imports upward"},
		},
		{
			name: "the oracle asks the product",
			pkg:  listed{ImportPath: m + "simulation/oracle", Imports: []string{m + "client", m + "experiment"}},
			want: []string{"simulation/oracle imports " + m + "experiment: the oracle must not know how the product decides"},
		},
		{
			name: "commands are imported",
			pkg:  listed{ImportPath: m + "client", Imports: []string{m + "cmd/xpd"}},
			want: []string{
				"client imports " + m + "cmd/xpd: nobody imports upward",
			},
		},
		{
			name: "a top-level folder that the design does not know",
			pkg:  listed{ImportPath: m + "pkg/retry", GoFiles: []string{"retry.go"}},
			want: []string{m + "pkg/retry: not in a top-level folder that the design knows"},
		},
		{
			name: "a package in the root",
			pkg:  listed{ImportPath: module, GoFiles: []string{"xpd.go"}},
			want: []string{module + ": not in a top-level folder that the design knows"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			if diff := cmp.Diff(tt.want, checkPackage(tt.pkg)); diff != "" {
				t.Errorf("checkPackage() (-want +got):\n%s", diff)
			}
		})
	}
}
