package accesscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

// suggestFileFlag adds a hint about --file to err if the cluster did not respond.
func suggestFileFlag(err error) error {
	if _, responded := errors.AsType[*client.Problem](err); responded {
		return err
	}
	return fmt.Errorf("%w; to use a token file instead of the cluster, pass --file", err)
}

// toFileEntry converts a token from the cluster's API to an entry of a token file, without the hash.
func toFileEntry(h pgcluster.Holder) access.Entry {
	e := access.Entry{Name: h.Name, Expires: h.Expires}
	for _, r := range h.Roles {
		e.Roles = append(e.Roles, access.Role(r))
	}
	return e
}

// describeHolder returns the JSON output for a token. A pgcluster.Holder is a token or a console user, with its roles.
func describeHolder(h pgcluster.Holder) tokenJSON {
	t := describeToken(toFileEntry(h), time.Now())
	t.Person, t.By, t.OnHost, t.Revoked = h.Person, h.By, h.OnHost, h.Revoked
	return t
}

func (c *tokenCreateCmd) runOnCluster(ctx context.Context, s command.Streams, expires time.Time) error {
	created, err := command.CallService(c.withReason(ctx), c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (pgcluster.NewToken, error) {
		return cl.Access().AddToken(ctx, pgcluster.Holder{Name: c.Name, Roles: c.Roles, Person: c.Person, Expires: expires})
	})
	if err != nil {
		return suggestFileFlag(err)
	}
	out := describeHolder(created.Holder)
	out.Token, out.SigningKey = created.Token, created.SigningKey
	if err := output.Printf(s.Out, c.JSON, out, "%s\n", created.Token); err != nil {
		return fmt.Errorf("the token %s was created but could not be printed, so revoke it and create a new token: %w", c.Name, err)
	}
	fmt.Fprintf(s.Err, "Created token %s (roles: %s; valid %s).\nThe cluster stores only the token's hash. All nodes accept the token automatically.\n",
		c.Name, strings.Join(created.Roles, ","), formatValidity(toFileEntry(created.Holder), time.Now()))
	c.warnIfNoExpiry(s)
	return nil
}

// fetchHolders returns all tokens and console users that have access to the cluster.
func fetchHolders(ctx context.Context, cl *client.Client) (pgcluster.Holders, error) {
	return cl.Access().Holders(ctx)
}

func (c *tokenListCmd) runOnCluster(ctx context.Context, s command.Streams) error {
	holders, err := command.CallService(ctx, c.ServiceFlags, s, fetchHolders)
	if err != nil {
		return suggestFileFlag(err)
	}
	list := make([]tokenJSON, len(holders.Tokens))
	t := output.NewTable("NAME", "ROLES", "VALID", "OWNER", "GRANTED BY")
	for i, h := range holders.Tokens {
		list[i] = describeHolder(h)
		valid := formatValidity(toFileEntry(h), time.Now())
		if h.Revoked {
			valid = "revoked by " + h.By
		}
		t.AddRow(h.Name, strings.Join(h.Roles, ","), valid, cmp.Or(h.Person, "-"), grantedBy(h, "the token file"))
	}
	return output.Print(s.Out, c.JSON, list, t.Write)
}

// grantedBy returns the admin who last changed a token or console user, or hostSource if the entry comes from the node's own
// token file or flags.
func grantedBy(h pgcluster.Holder, hostSource string) string {
	if h.OnHost {
		return hostSource
	}
	return h.By
}

func (c *tokenRevokeCmd) runOnCluster(ctx context.Context, s command.Streams) error {
	revoked, err := command.CallService(c.withReason(ctx), c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (pgcluster.Holder, error) {
		return cl.Access().RevokeToken(ctx, c.Name)
	})
	if err != nil {
		return suggestFileFlag(err)
	}
	if c.JSON {
		return output.JSON(s.Out, describeHolder(revoked))
	}
	fmt.Fprintf(s.Err, "Revoked token %s permanently. A disconnected node or standby site rejects the token once it reconnects.\n", revoked.Name)
	if revoked.OnHost {
		fmt.Fprintln(s.Err, "Also remove the token's line from the token file. Otherwise, a new cluster that uses this file would accept the token.")
	}
	return nil
}

// Person manages the roles of console users who sign in through a proxy.
type Person struct {
	List   personListCmd   `cmd:"" help:"List console users and their roles."`
	Set    personSetCmd    `cmd:"" aliases:"create" help:"Set a console user's roles, replacing the previous roles."`
	Remove personDeleteCmd `cmd:"" name:"delete" aliases:"remove" help:"Delete a console user's roles, so that the default roles apply."`
}

type personListCmd struct{ command.ServiceFlags }

// Run lists the users with their own roles, followed by the roles of groups and the default roles.
func (c *personListCmd) Run(ctx context.Context, s command.Streams) error {
	holders, err := command.CallService(ctx, c.ServiceFlags, s, fetchHolders)
	if err != nil {
		return err
	}
	if !holders.SignInProxy && holders.OIDC == nil {
		fmt.Fprintln(s.Err, "warning: this node runs without --oidc-issuer or --sign-in-proxy, so console users cannot sign in by name")
	}
	t := output.NewTable("NAME", "ROLES", "GRANTED BY")
	flag := "--sign-in-role"
	for _, h := range holders.People {
		t.AddRow(h.Name, rolesOrNone(h), grantedBy(h, flag))
	}
	if holders.OIDC != nil {
		flag = "--oidc-role"
		for _, g := range holders.OIDC.Groups {
			t.AddRow("(group "+g.Name+")", strings.Join(g.Roles, ","), flag)
		}
	}
	t.AddRow("(all other users)", rolesOrNone(pgcluster.Holder{Roles: holders.Everybody}), flag)
	return output.Print(s.Out, c.JSON, holders.People, t.Write)
}

func rolesOrNone(h pgcluster.Holder) string { return cmp.Or(strings.Join(h.Roles, ","), "none") }

type personSetCmd struct {
	Name  string   `arg:"" help:"The user's single sign-on name, such as ann@shop.example."`
	Roles []string `required:"" placeholder:"ROLE" help:"Roles to grant: viewer, owner:NAME, experimenter, assign, ingest, dba or admin. Use none to deny all access."`

	command.ChangeFlags
	auditFlag
	command.ServiceFlags
}

// Run replaces the user's roles and prints them.
func (c *personSetCmd) Run(ctx context.Context, s command.Streams) error {
	if len(c.Roles) == 1 && c.Roles[0] == "none" {
		c.Roles = nil
	}
	if c.DryRun {
		return c.preview(ctx, s)
	}
	return changePerson(ctx, c.ServiceFlags, c.auditFlag, s, func(ctx context.Context, cl *client.Client) (pgcluster.Holder, error) {
		return cl.Access().SetPerson(ctx, c.Name, c.Roles)
	})
}

type personDeleteCmd struct {
	Name string `arg:"" help:"User name, as shown by xpd person list."`

	command.ChangeFlags
	auditFlag
	command.ServiceFlags
}

// Run resets the user to the default roles and prints them.
func (c *personDeleteCmd) Run(ctx context.Context, s command.Streams) error {
	if c.DryRun {
		return c.preview(ctx, s)
	}
	return changePerson(ctx, c.ServiceFlags, c.auditFlag, s, func(ctx context.Context, cl *client.Client) (pgcluster.Holder, error) {
		return cl.Access().RemovePerson(ctx, c.Name)
	})
}

// changePerson calls change with --reason applied, and prints the console user's resulting roles.
func changePerson(ctx context.Context, c command.ServiceFlags, audit auditFlag, s command.Streams, change func(context.Context, *client.Client) (pgcluster.Holder, error)) error {
	h, err := command.CallService(audit.withReason(ctx), c, s, change)
	if err != nil {
		return err
	}
	return output.Printf(s.Out, c.JSON, h, "roles of %s: %s\n", h.Name, rolesOrNone(h))
}
