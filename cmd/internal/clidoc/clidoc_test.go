package clidoc

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
)

func sampleModel(t *testing.T) *kong.Application {
	t.Helper()
	var cli struct {
		Node struct {
			Config string        `help:"File."`
			Wait   time.Duration `default:"5s" env:"TOOL_WAIT" help:"Time to wait."`
			Add    struct {
				Name   string `arg:"" help:"NAME|ID of <node>."`
				Mode   string `default:"a" enum:"a,b" help:"Mode."`
				Sync   bool   `negatable:"" help:"Replicate."`
				Secret bool   `hidden:""`
			} `cmd:"" aliases:"new" help:"Add a node."`
		} `cmd:"" help:"Manage nodes."`
		Secret struct{} `cmd:"" hidden:""`
	}
	parser, err := kong.New(&cli, kong.Name("tool"))
	if err != nil {
		t.Fatal(err)
	}
	return parser.Model
}

func TestCommands(t *testing.T) {
	t.Parallel()
	got := Commands(sampleModel(t), clihelp.ParseExamples("# Add n1.\ntool node add n1\n"))
	for _, want := range []string{
		"| [`tool node`](#tool-node) | Manage nodes. |\n",
		"| `--wait=5s` | `5s` | Time to wait. Environment: `TOOL_WAIT`. |\n",
		"\n### tool node add\n",
		"\ntool node add <name> [flags]\n",
		"```sh\n# Add n1.\ntool node add n1\n```",
		"Alias: `new`.",
		"| `<name>` | required | NAME\\|ID of \\<node>. |\n",
		"Mode. Values: `a`, `b`.",
		"`--[no-]sync`",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the reference lacks %q:\n%s", want, got)
		}
	}
	if strings.Contains(got, "secret") {
		t.Errorf("the reference shows a hidden command or flag:\n%s", got)
	}
}

func TestCommands_describesCommonFlagsOnce(t *testing.T) {
	t.Parallel()
	type command struct {
		Server string `help:"Address of a node."`
	}
	var cli struct {
		A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q, R, S, T command `cmd:""`

		Other struct {
			Server string `help:"Address of a proxy."`
		} `cmd:""`
	}
	parser, err := kong.New(&cli, kong.Name("tool"))
	if err != nil {
		t.Fatal(err)
	}
	got := Commands(parser.Model, clihelp.ParseExamples(""))
	for text, want := range map[string]int{"Address of a node.": 1, "Address of a proxy.": 1, "(#common-flags): `--server`.": 20} {
		if n := strings.Count(got, text); n != want {
			t.Errorf("the reference has %q %d times, want %d", text, n, want)
		}
	}
}

func TestSettings(t *testing.T) {
	t.Parallel()
	got := Settings(sampleModel(t).Children[0], "config")
	if want := "---|\n| `wait` | `TOOL_WAIT` | duration | `5s` | Time to wait. |\n"; !strings.HasSuffix(got, want) {
		t.Errorf("Settings() = %q, want only the row %q", got, want)
	}
}

func TestSyncPage(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "page")
	if err := os.WriteFile(path, []byte("intro\n"+beginMarker+"old\n"+endMarker+"outro\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := SyncPage(path, "new\n", false); err == nil || !strings.Contains(err.Error(), Regenerate) {
		t.Errorf("SyncPage() of a stale page = %v, want an error that names the command", err)
	}
	if err := SyncPage(path, "new\n", true); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); string(got) != "intro\n"+beginMarker+"\nnew\n\n"+endMarker+"outro\n" {
		t.Errorf("the updated page is %q, %v", got, err)
	}
	if err := SyncPage(path, "new\n", false); err != nil {
		t.Errorf("SyncPage() of a current page = %v", err)
	}
}
