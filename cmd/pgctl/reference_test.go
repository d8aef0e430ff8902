package main

import (
	"testing"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clidoc"
	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
	"github.com/xpd-platform/xpd/cmd/internal/clitest"
)

// The reference page for the command line matches the code.
func TestReferencePages(t *testing.T) {
	t.Parallel()
	parser, err := newParser(new(cli))
	if err != nil {
		t.Fatal(err)
	}
	if err := clidoc.SyncPage("../../docs/reference/pgctl-cli.md", clidoc.Commands(parser.Model, clihelp.ParseExamples(examples)), *update); err != nil {
		t.Error(err)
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
