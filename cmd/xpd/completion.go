package main

import (
	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/completion"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

// completeCmd serves the completion scripts.
type completeCmd struct{ completion.Request }

// Run prints the completions of the last word. It never contacts a cluster.
func (c *completeCmd) Run(parsed *kong.Context, s command.Streams) error {
	return c.Respond(s.Out, parsed.Model.Node, nil)
}
