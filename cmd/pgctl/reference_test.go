package main

import (
	"testing"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clidoc"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
)

// The reference page for the command line matches the code.
func TestReferencePages(t *testing.T) {
	t.Parallel()
	parser, err := kong.New(new(cli), kong.Name("pgctl"), kong.Vars(clientflags.Vars(tokenEnv)))
	if err != nil {
		t.Fatal(err)
	}
	if err := clidoc.SyncPage("../../docs/reference/pgctl-cli.md", clidoc.Commands(parser.Model), *update); err != nil {
		t.Error(err)
	}
}
