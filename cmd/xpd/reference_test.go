package main

import (
	"flag"
	"slices"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clidoc"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
)

var update = flag.Bool("update", false, "regenerate the reference pages")

// The reference pages for the command line and the configuration file match the code.
func TestReferencePages(t *testing.T) {
	t.Parallel()
	parser, err := kong.New(new(cli), kong.Name("xpd"), kong.Vars(clientflags.Vars(tokenEnv)))
	if err != nil {
		t.Fatal(err)
	}
	commands := parser.Model.Children
	daemon := commands[slices.IndexFunc(commands, func(command *kong.Node) bool { return command.Name == "run" })]
	for path, generated := range map[string]string{
		"../../docs/reference/xpd-cli.md":       clidoc.Commands(parser.Model),
		"../../docs/reference/configuration.md": clidoc.Settings(daemon, "config"),
	} {
		if err := clidoc.SyncPage(path, generated, *update); err != nil {
			t.Error(err)
		}
	}
}
