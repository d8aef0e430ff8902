package accesscmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

// preview checks that the token exists, and prints what Run would do.
func (c *tokenRevokeCmd) preview(ctx context.Context, s command.Streams) error {
	if c.File != "" {
		entries, err := access.ReadFile(c.File)
		if err == nil && !slices.ContainsFunc(entries, func(e access.Entry) bool { return e.Name == c.Name }) {
			err = fmt.Errorf("%s: %w", c.Name, access.ErrUnknown)
		}
		if err != nil {
			return addTokenFileHint(err)
		}
		return output.DryRun(s.Out, c.JSON, fmt.Sprintf("revoke the token %s in %s", c.Name, c.File))
	}
	holders, err := command.CallService(ctx, c.ServiceFlags, s, fetchHolders)
	if err != nil {
		return suggestFileFlag(err)
	}
	if !slices.ContainsFunc(holders.Tokens, func(h pgcluster.Holder) bool { return h.Name == c.Name }) {
		return fmt.Errorf("token %q does not exist: xpd token list shows the names", c.Name)
	}
	return output.DryRun(s.Out, c.JSON, fmt.Sprintf("revoke the token %s on all nodes", c.Name))
}

// preview validates the roles, and prints what Run would do.
func (c *personSetCmd) preview(ctx context.Context, s command.Streams) error {
	if len(c.Roles) > 0 {
		if _, err := access.ParseRoles(c.Roles); err != nil {
			return fmt.Errorf("--roles: %w", err)
		}
	}
	if _, err := command.CallService(ctx, c.ServiceFlags, s, fetchHolders); err != nil {
		return err
	}
	return output.DryRun(s.Out, c.JSON, fmt.Sprintf("set the roles of %s to %s", c.Name, rolesOrNone(pgcluster.Holder{Roles: c.Roles})))
}

// preview checks that the user has individual roles, and prints what Run would do.
func (c *personDeleteCmd) preview(ctx context.Context, s command.Streams) error {
	holders, err := command.CallService(ctx, c.ServiceFlags, s, fetchHolders)
	if err != nil {
		return err
	}
	// People lists the console users. OnHost marks an entry that comes from the node's own configuration, not from the cluster.
	if !slices.ContainsFunc(holders.People, func(h pgcluster.Holder) bool { return !h.OnHost && access.SameName(h.Name, c.Name) }) {
		return fmt.Errorf("the cluster stores no roles for the console user %q: xpd person list shows the names", c.Name)
	}
	return output.DryRun(s.Out, c.JSON, fmt.Sprintf("reset %s to the default roles", c.Name))
}
