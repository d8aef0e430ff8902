// Package archtest checks the module's architecture: allowed imports, package names and file lengths.
// It contains only tests.
package archtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const module = "github.com/xpd-platform/xpd"

// dependencyOrder lists the top-level directories in dependency order. A package may import only from its own top-level
// directory and from earlier ones.
var dependencyOrder = []string{
	"docs", "internal", "migrations", "pgcluster", "experiment", "stats", "tabular", "failover", "notify", "pipeline", "tuning", "report", "api", "client", "feed", "recommend", "console", "simulation", "cmd",
}

// purePackages lists the domain packages. They may import each other, gonum, and standard packages without side effects.
var purePackages = []string{
	"experiment", "experiment/flags", "experiment/internal/bucketing", "experiment/internal/clientinput", "experiment/internal/impact", "experiment/internal/promotion", "experiment/wire", "failover", "failover/explain", "failover/wire", "internal/applyplan", "internal/backoff", "internal/connbudget", "internal/eventfields", "internal/finding", "internal/numbering", "internal/ownlayer", "internal/property", "internal/student", "internal/threeway", "internal/words", "notify", "pgcluster", "pipeline", "stats", "stats/figure",
	"tuning", "tuning/activity", "tuning/checks", "tuning/internal/redundant", "tuning/queries", "simulation/oracle", "simulation/world",
	"report/content", "report/internal/analysis", "report/internal/interference", "report/internal/power", "report/internal/refresh", "report/internal/regression", "report/internal/robust", "internal/runplan", "internal/sheet", "recommend",
	"feed/wire", "recommend/wire", "pgcluster/spec",
}

// sideEffectPackages lists the standard packages that perform I/O or hold hidden state. Domain packages take their
// input as arguments instead. The list omits net, which is needed to parse addresses, and log/slog, which is needed for
// LogValue.
var sideEffectPackages = []string{
	"crypto/rand", "database/sql", "log", "math/rand", "net/http", "os", "os/exec",
	"os/signal", "os/user", "runtime", "sync", "sync/atomic", "syscall", "unsafe",
}

// listedPackage is the part of go list's description of a package that the tests read.
type listedPackage struct {
	ImportPath string
	Name       string
	Dir        string

	Imports, TestImports, XTestImports, Deps           []string
	GoFiles, IgnoredGoFiles, TestGoFiles, XTestGoFiles []string
}

// listPackages returns every package of the module, including packages that do not compile. It disables VCS stamping,
// because Git may refuse to read a checkout that another user owns.
func listPackages(t *testing.T) []listedPackage {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-e", "-buildvcs=false", "-json", module+"/...")
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=1") // Without cgo, the list omits the report engine.
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, stderr.String())
	}
	var pkgs []listedPackage
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listedPackage
		err := dec.Decode(&p)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("decode what go list printed: %v", err)
		}
		pkgs = append(pkgs, p)
	}
	if !slices.ContainsFunc(pkgs, func(p listedPackage) bool { return p.ImportPath == module+"/internal/archtest" }) {
		t.Fatalf("go list did not even find this package among %d", len(pkgs))
	}
	return pkgs
}

// Run this test with -count=1, because Go's test cache does not track the files that go list reads.
func TestImports(t *testing.T) {
	t.Parallel()
	for _, p := range listPackages(t) {
		for _, violation := range checkPackage(p) {
			t.Error(violation)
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
	for _, p := range listPackages(t) {
		modules, limited := allowed[relativeDir(p.ImportPath)]
		if !limited {
			continue
		}
		for _, dep := range p.Deps {
			isAllowed := slices.ContainsFunc(modules, func(m string) bool { return strings.HasPrefix(dep+"/", m+"/") })
			if !isStandard(dep) && relativeDir(dep) == "" && !isAllowed {
				t.Errorf("%s links %s", p.ImportPath, dep)
			}
		}
	}
}

// TestOnlyEngineLinksDuckDB keeps xpd and pgctl static, and keeps the slow link of DuckDB out of all other builds and tests.
func TestOnlyEngineLinksDuckDB(t *testing.T) {
	t.Parallel()
	isDuckDB := func(path string) bool { return relativeDir(path) == "" && strings.Contains(path, "duckdb") }
	var got []string
	for _, p := range listPackages(t) {
		if slices.ContainsFunc(slices.Concat(p.Deps, p.TestImports, p.XTestImports), isDuckDB) {
			got = append(got, relativeDir(p.ImportPath))
		}
	}
	if want := []string{"cmd/xpd-engine"}; !slices.Equal(got, want) {
		t.Errorf("the packages that link DuckDB are %v, want %v; call the engine through internal/engine", got, want)
	}
}

// checkPackage returns the violations in the location and imports of p. Imports of test files are exempt, because
// tests may use real adapters and complete daemons.
func checkPackage(p listedPackage) []string {
	var bad []string
	from := relativeDir(p.ImportPath)
	if len(p.GoFiles) > 0 && dependencyRank(from) < 0 {
		bad = append(bad, fmt.Sprintf("%s: not in a known top-level directory", p.ImportPath))
	}
	for _, imp := range p.Imports {
		if why := checkImport(from, imp); why != "" {
			bad = append(bad, fmt.Sprintf("%s imports %s: %s", from, imp, why))
		}
	}
	return bad
}

// checkImport returns the reason why the package in the directory from must not import imp, or "" if the import is
// allowed.
func checkImport(from, imp string) string {
	to := relativeDir(imp)
	switch {
	case dependencyRank(to) > dependencyRank(from) && !namesNodes(from, to) && !aliasesTypes(from, to):
		return "nobody imports upward"
	case to == "internal/pgtest" && !slices.Contains([]string{"apitest", "storetest", "clickhousetest"}, path.Base(from)), to == "internal/route/openapitest",
		to == "experiment/internal/flagtest":
		return "only tests may use test support"
	case areSiblingAdapters(from, to) && from != "tuning/tuningbench" && from != "experiment/internal/flagtest": // a benchmark, and test support
		return "adapters of one domain package must not import each other"
	case from == "simulation/oracle" && (to == "experiment" || to == "stats"):
		return "the oracle must not know how the product decides"
	case (from == "feed" || from == "recommend") && to == "client":
		return "a feature declares its own JSON types"
	case !isPure(from):
		return ""
	case slices.Contains(sideEffectPackages, imp):
		return "domain packages take time, randomness and observations as arguments"
	case !isStandard(imp) && !isPure(to) && to != "client" && !strings.HasPrefix(imp, "gonum.org/v1/gonum/"): // The simulation's models use the client's types.
		return "domain packages import no adapter and no library"
	}
	return ""
}

// dependencyRank returns the index in dependencyOrder of a package's top-level directory, or -1 if it is not listed.
func dependencyRank(dir string) int {
	// These packages belong to experiment, but later directories import them too.
	if slices.Contains([]string{"internal/applyplan", "internal/eventfields", "internal/lostwrites/late", "internal/ownlayer"}, dir) {
		dir = "experiment"
	}
	if dir == "internal/definitions" { // Both the console and the command export definitions through the client.
		dir = "client"
	}
	return slices.Index(dependencyOrder, topLevelDir(dir))
}

func isPure(dir string) bool { return slices.Contains(purePackages, dir) }

// aliasesTypes is an exception: the client aliases the JSON types of features that come later.
func aliasesTypes(from, to string) bool {
	return from == "client" && strings.HasSuffix(to, "/wire") && isPure(to)
}

// namesNodes is an exception: tokens, certificates and findings identify nodes.
func namesNodes(from, to string) bool {
	return to == "pgcluster" && (from == "internal/access" || from == "internal/certs" || from == "internal/finding")
}

// areSiblingAdapters reports whether a and b are in different subdirectories of one domain package. Internal and pure
// subpackages are shared by all adapters, so they do not count.
func areSiblingAdapters(a, b string) bool {
	parentA, restA, okA := strings.Cut(a, "/")
	parentB, restB, okB := strings.Cut(b, "/")
	return okA && okB && isPure(parentA) && !isPure(b) && parentA == parentB && topLevelDir(restA) != topLevelDir(restB) && topLevelDir(restB) != "internal"
}

// relativeDir returns a package's directory relative to the module root, or "" for the root and for other modules.
func relativeDir(importPath string) string {
	dir, _ := strings.CutPrefix(importPath, module+"/")
	if dir == importPath {
		return ""
	}
	return dir
}

// isStandard reports whether imp is in the standard library. Every other import path starts with a host name.
func isStandard(imp string) bool {
	return !strings.Contains(topLevelDir(imp), ".")
}

func topLevelDir(path string) string {
	first, _, _ := strings.Cut(path, "/")
	return first
}

// TestCheckPackage shows that each rule can fail.
func TestCheckPackage(t *testing.T) {
	t.Parallel()
	const m = module + "/"
	tests := []struct {
		name string
		pkg  listedPackage
		want []string
	}{
		{
			name: "an adapter imports its parent, another domain and a library",
			pkg:  listedPackage{ImportPath: m + "failover/controller", Imports: []string{m + "failover", m + "pgcluster", "log/slog", "github.com/hashicorp/raft"}},
		},
		{
			name: "allowed edges of domain packages",
			pkg:  listedPackage{ImportPath: m + "failover", Imports: []string{m + "pgcluster", "slices"}},
		},
		{
			name: "stats may use gonum",
			pkg:  listedPackage{ImportPath: m + "stats", Imports: []string{"gonum.org/v1/gonum/stat/distuv"}},
		},
		{
			name: "stats may use nothing else",
			pkg:  listedPackage{ImportPath: m + "stats", Imports: []string{"gonum.org/v1/plot", m + "pgcluster/pool"}},
			want: []string{
				"stats imports gonum.org/v1/plot: domain packages import no adapter and no library",
				"stats imports " + m + "pgcluster/pool: domain packages import no adapter and no library",
			},
		},
		{
			name: "the vocabulary imports a domain package",
			pkg:  listedPackage{ImportPath: m + "pgcluster", Imports: []string{m + "failover"}},
			want: []string{"pgcluster imports " + m + "failover: nobody imports upward"},
		},
		{
			name: "a domain package imports its own adapter",
			pkg:  listedPackage{ImportPath: m + "experiment", Imports: []string{m + "experiment/pgstore"}},
			want: []string{"experiment imports " + m + "experiment/pgstore: domain packages import no adapter and no library"},
		},
		{
			name: "a domain package does input and output",
			pkg:  listedPackage{ImportPath: m + "tuning", Imports: []string{"os"}},
			want: []string{"tuning imports os: domain packages take time, randomness and observations as arguments"},
		},
		{
			name: "an adapter imports its sibling's insides",
			pkg:  listedPackage{ImportPath: m + "pgcluster/pool", Imports: []string{m + "pgcluster/agent/postmaster"}},
			want: []string{"pgcluster/pool imports " + m + "pgcluster/agent/postmaster: adapters of one domain package must not import each other"},
		},
		{
			name: "an adapter imports a shared package",
			pkg:  listedPackage{ImportPath: m + "pgcluster/agent", Imports: []string{m + "pgcluster/internal/wal"}},
		},
		{
			name: "a shared package imports an adapter",
			pkg:  listedPackage{ImportPath: m + "pgcluster/internal/wal", Imports: []string{m + "pgcluster/agent"}},
			want: []string{"pgcluster/internal/wal imports " + m + "pgcluster/agent: adapters of one domain package must not import each other"},
		},
		{
			name: "a package imports its own sub-folder, tests import a sibling",
			pkg: listedPackage{
				ImportPath: m + "failover/raftstore", Imports: []string{m + "failover/raftstore/wire"},
				XTestImports: []string{m + "failover/controller", m + "internal/pgtest", m + "cmd/xpd/internal/daemon"},
			},
		},
		{
			name: "production code uses test support",
			pkg:  listedPackage{ImportPath: m + "simulation", Imports: []string{m + "internal/pgtest"}},
			want: []string{"simulation imports " + m + "internal/pgtest: only tests may use test support"},
		},
		{
			name: "what everybody uses imports one of its users",
			pkg:  listedPackage{ImportPath: m + "internal/access", Imports: []string{m + "pgcluster", m + "experiment"}},
			want: []string{"internal/access imports " + m + "experiment: nobody imports upward"},
		},
		{
			name: "the oracle imports the product",
			pkg:  listedPackage{ImportPath: m + "simulation/oracle", Imports: []string{m + "client", m + "experiment"}},
			want: []string{"simulation/oracle imports " + m + "experiment: the oracle must not know how the product decides"},
		},
		{
			name: "commands are imported",
			pkg:  listedPackage{ImportPath: m + "client", Imports: []string{m + "cmd/xpd"}},
			want: []string{
				"client imports " + m + "cmd/xpd: nobody imports upward",
			},
		},
		{
			name: "an unknown top-level directory",
			pkg:  listedPackage{ImportPath: m + "pkg/retry", GoFiles: []string{"retry.go"}},
			want: []string{m + "pkg/retry: not in a known top-level directory"},
		},
		{
			name: "a package in the root",
			pkg:  listedPackage{ImportPath: module, GoFiles: []string{"xpd.go"}},
			want: []string{module + ": not in a known top-level directory"},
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
