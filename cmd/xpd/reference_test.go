package main

import (
	"flag"
	"slices"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clidoc"
	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
	"github.com/xpd-platform/xpd/cmd/internal/clitest"
)

var update = flag.Bool("update", false, "regenerate the reference pages")

// The reference pages for the command line and the configuration file match the code.
func TestReferencePages(t *testing.T) {
	t.Parallel()
	parser, err := newParser(new(cli))
	if err != nil {
		t.Fatal(err)
	}
	commands := parser.Model.Children
	daemon := commands[slices.IndexFunc(commands, func(command *kong.Node) bool { return command.Name == "run" })]
	for path, generated := range map[string]string{
		"../../docs/reference/xpd-cli.md":       clidoc.Commands(parser.Model, clihelp.ParseExamples(examples)),
		"../../docs/reference/configuration.md": clidoc.Settings(daemon, "config"),
	} {
		if err := clidoc.SyncPage(path, generated, *update); err != nil {
			t.Error(err)
		}
	}
}

func newTestParser(options ...kong.Option) (*kong.Kong, error) {
	return newParser(new(cli), options...)
}

func TestExamples(t *testing.T) {
	t.Parallel()
	clitest.CheckExamples(t, newTestParser, examples)
}

func TestHelpLayout(t *testing.T) {
	t.Parallel()
	clitest.CheckLayout(t, newTestParser)
}

func TestReleasedNames(t *testing.T) {
	t.Parallel()
	clitest.CheckReleasedNames(t, newTestParser)
}
