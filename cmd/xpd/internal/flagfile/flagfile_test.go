package flagfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/flagfile"
)

type runFlags struct {
	Config   flagfile.Path
	Node     string        `required:"" env:"FLAGFILE_TEST_NODE"`
	Drain    time.Duration `default:"5s"`
	Units    int           `default:"7"`
	Join     bool
	Host     []string
	Setting  map[string]string
	PGData   string `name:"pg-data" xor:"data"`
	Adopt    string `xor:"data"`
	FenceDir string `hidden:""`
}

func (runFlags) BeforeResolve(ctx *kong.Context) error { return flagfile.Read(ctx, "config") }

func read(t *testing.T, file string, args ...string) (runFlags, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "xpd.yaml")
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	var cli struct {
		Run runFlags `cmd:""`
	}
	parser, err := kong.New(&cli, kong.Exit(func(int) {}))
	if err != nil {
		t.Fatal(err)
	}
	_, err = parser.Parse(append([]string{"run", "--config", path}, args...))
	cli.Run.Config = ""
	return cli.Run, err
}

func TestRead(t *testing.T) {
	const file = `# ours
node: n1
drain: 2s      # enough
units: 5
join: yes
host: [a.example, "b"]
setting:
  work_mem: 64MB
  log_statement:
`
	want := runFlags{
		Node: "n1", Drain: 2 * time.Second, Units: 5, Join: true, Host: []string{"a.example", "b"},
		Setting: map[string]string{"work_mem": "64MB", "log_statement": ""},
	}
	got, err := read(t, file)
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("from the file: %v (-want +got):\n%s", err, diff)
	}
	t.Setenv("FLAGFILE_TEST_NODE", "n2")
	if got, err := read(t, file, "--units", "6"); err != nil || got.Node != "n2" || got.Units != 6 || got.Drain != 2*time.Second {
		t.Errorf("with a variable and a flag: %+v, %v, want both to override the file", got, err)
	}
	if got, err := read(t, "# nothing yet\n"); err != nil || got.Drain != 5*time.Second {
		t.Errorf("with an empty file: %+v, %v, want the defaults", got, err)
	}
}

func TestRead_errors(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"node: n1\ntls_dri: x\n":           "xpd.yaml:2: tls_dri: unknown setting",
		"node: n1\n\npg_dato: x\n":         "xpd.yaml:3: pg_dato: unknown setting; did you mean pg-data?",
		"node: n1\ndrain: soon\n":          "xpd.yaml:2: drain: ",
		"node: n1\nnode: n2\n":             "xpd.yaml:2: node: duplicate key",
		"node: n1\nfence-dir: x\n":         "xpd.yaml:2: fence-dir: unknown setting",
		"node: n1\nconfig: x\n":            "xpd.yaml:2: config: unknown setting",
		"node n1\n":                        "xpd.yaml:1: expected a YAML mapping of flag names to values, such as node: n1",
		"node: n1\n  drain: 5s\n":          "xpd.yaml: line 2: unexpected colon",
		"node: n1\nadopt: x\npg-data: y\n": "can't be used together",
		"drain: 1s\n":                      "missing flags: --node",
	} {
		if got, err := read(t, file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %+v, %v, want %q", file, got, err, want)
		}
	}
}
