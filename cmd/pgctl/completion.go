package main

import (
	stdbytes "bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/completion"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/nodecmd"
)

// completeCmd serves the completion scripts.
type completeCmd struct{ completion.Request }

// Run prints the completions of the last word, including the cluster's node names where a node is expected.
func (c *completeCmd) Run(ctx context.Context, parsed *kong.Context, env *command.Env) error {
	return c.Respond(env.Out, parsed.Model.Node, func(v *kong.Value, global []string) []completion.Candidate {
		if v.Tag.PlaceHolder != "NODE" && !slices.Contains([]string{"node", "other", "old"}, v.Name) {
			return nil
		}
		var nodes []completion.Candidate
		for _, m := range fetchMembers(ctx, global) {
			nodes = append(nodes, completion.Candidate{Word: string(m.ID), Help: fmt.Sprintf("%s, %s", m.HTTP, nodecmd.FormatTags(m))})
		}
		return nodes
	})
}

// fetchMembers lists the members with a short timeout, or returns nil if no node responds. global holds the global flags,
// such as --server, of the command that is being typed.
func fetchMembers(ctx context.Context, global []string) []client.ClusterMember {
	var out stdbytes.Buffer
	args := append(slices.Clone(global), "status", "--json", "--timeout", command.FallbackTimeout.String())
	_ = run(ctx, args, strings.NewReader(""), &out, io.Discard) // A degraded cluster returns an error but still prints its members.
	var c client.Cluster
	if json.Unmarshal(out.Bytes(), &c) != nil {
		return nil // Offer no node names.
	}
	return c.Members
}
