package accesscmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// Token manages the tokens in the file of xpd run --tokens or, without --file, the tokens that the cluster stores.
type Token struct {
	New    tokenCreateCmd `cmd:"" name:"create" aliases:"new" help:"Create an API token." detail:"The token is shown only once."`
	List   tokenListCmd   `cmd:"" help:"List API tokens."`
	Revoke tokenRevokeCmd `cmd:"" aliases:"delete" help:"Revoke an API token."`

	SigningKey tokenSigningKeyCmd `cmd:"" help:"Print the key with which your server signs user tokens."`
}

// tokenFileFlags are the flags of token commands that work only on a file.
type tokenFileFlags struct {
	File string `required:"" env:"XPD_TOKENS" type:"path" placeholder:"FILE" help:"Token file for xpd run --tokens, which holds the token hashes."`
	JSON bool   `help:"Print the result as JSON."`
}

// tokenStoreFlags select a token file or, without --file, the cluster.
type tokenStoreFlags struct {
	File string `env:"XPD_TOKENS" type:"path" placeholder:"FILE" help:"Token file for xpd run --tokens, which holds the token hashes. Without this flag, the command uses the cluster's token registry and requires the admin role."`

	command.ServiceFlags
}

var errReasonWithFile = errors.New("--reason: a token file cannot record a reason; omit --reason, or omit --file and XPD_TOKENS to use the cluster")

type tokenCreateCmd struct {
	auditFlag
	tokenStoreFlags

	Name    string           `arg:"" help:"Name of the service or user that the token is for. The name appears in logs and in the audit log."`
	Roles   []string         `required:"" placeholder:"ROLE" help:"Roles to grant: assign, ingest, experimenter, owner:NAME, viewer, dba, admin, page or metrics."`
	Expires command.Lifetime `placeholder:"WHEN" help:"Expiry as a duration (90d, 12h), a timestamp (2027-01-31T12:00:00Z) or never (default: never)."`
	Person  string           `placeholder:"NAME" help:"User who owns the token, if different from the token's name. Tokens of the same user cannot approve each other's changes. Not available with --file."`
}

// tokenJSON is the JSON output for a token.
type tokenJSON struct {
	Name    string        `json:"name"`
	Roles   []access.Role `json:"roles"`
	Expires *time.Time    `json:"expires,omitempty"`
	Expired bool          `json:"expired,omitempty"`
	Token   string        `json:"token,omitempty"` // set only for a newly created token

	// The following fields are set only for tokens that come from the cluster.
	Person     string `json:"person,omitempty"`  // the user who owns the token
	By         string `json:"by,omitempty"`      // the admin who created or revoked the token
	OnHost     bool   `json:"on_host,omitempty"` // The token comes from the responding node's token file.
	Revoked    bool   `json:"revoked,omitempty"`
	SigningKey string `json:"signing_key,omitempty"`
}

func describeToken(e access.Entry, now time.Time) tokenJSON {
	t := tokenJSON{Name: e.Name, Roles: e.Roles, Expired: e.Expired(now)}
	if !e.Expires.IsZero() {
		t.Expires = &e.Expires
	}
	return t
}

// Run creates a token. It prints only the token to stdout, so that the output can be redirected to a file.
func (c *tokenCreateCmd) Run(ctx context.Context, s command.Streams) error {
	roles, err := access.ParseRoles(c.Roles)
	if err != nil {
		return fmt.Errorf("--roles: %w", err)
	}
	if _, err := access.ParseName(c.Name); err != nil {
		return err
	}
	now := time.Now()
	expires, err := c.Expires.Expiry(now)
	if err != nil {
		return err
	}
	if c.File == "" {
		return c.runOnCluster(ctx, s, expires)
	}
	if c.Reason != "" {
		return errReasonWithFile
	}
	if c.Person != "" {
		return errors.New("--person: a token file cannot record a token's owner; omit --file and XPD_TOKENS to store the token in the cluster")
	}
	token, hash, err := access.NewToken()
	if err != nil {
		return err
	}
	e := access.Entry{Name: c.Name, Roles: roles, Hash: hash, Expires: expires}
	if err := access.Add(ctx, c.File, e); err != nil {
		return err
	}
	out := describeToken(e, now)
	out.Token = token
	if err := output.Printf(s.Out, c.JSON, out, "%s\n", token); err != nil {
		return fmt.Errorf("the token %s was created but could not be printed, so revoke it and create a new token: %w", c.Name, err)
	}
	fmt.Fprintf(s.Err, "Created token %s (roles: %s; valid %s).\n"+
		"Only the token's hash is stored, in %s. Copy that file to every node. The nodes reload the file automatically.\n",
		c.Name, joinRoles(roles), formatValidity(e, now), c.File)
	c.warnIfNoExpiry(s)
	return nil
}

func (c *tokenCreateCmd) warnIfNoExpiry(s command.Streams) {
	if c.Expires == "" {
		fmt.Fprintln(s.Err, "Warning: this token never expires, so a stolen copy stays valid. Prefer --expires 90d, or pass --expires never to hide this warning.")
	}
}

type tokenListCmd struct{ tokenStoreFlags }

// Run lists the tokens of the token file, in the order of that file. Without --file, it lists the cluster's tokens.
func (c *tokenListCmd) Run(ctx context.Context, s command.Streams) error {
	if c.File == "" {
		return c.runOnCluster(ctx, s)
	}
	entries, err := access.ReadFile(c.File)
	if err != nil {
		return addTokenFileHint(err)
	}
	now := time.Now()
	if len(entries) == 0 && !c.JSON {
		fmt.Fprintf(s.Err, "no tokens in %s: run xpd token create to add a token\n", c.File)
		return nil
	}
	t, list := output.NewTable("NAME", "ROLES", "VALID"), make([]tokenJSON, len(entries))
	for i, e := range entries {
		t.AddRow(e.Name, joinRoles(e.Roles), formatValidity(e, now))
		list[i] = describeToken(e, now)
	}
	return output.Print(s.Out, c.JSON, list, t.Write)
}

type tokenRevokeCmd struct {
	command.ChangeFlags
	auditFlag
	tokenStoreFlags

	Name string `arg:"" help:"Name of the token."`
}

// Run revokes a token. For a token file, it prints the removed line so that a mistake can be undone.
func (c *tokenRevokeCmd) Run(ctx context.Context, s command.Streams) error {
	if c.File != "" && c.Reason != "" {
		return errReasonWithFile
	}
	if c.DryRun {
		return c.preview(ctx, s)
	}
	if c.File == "" {
		return c.runOnCluster(ctx, s)
	}
	revoked, err := access.Revoke(ctx, c.File, c.Name)
	if err != nil {
		return addTokenFileHint(err)
	}
	if c.JSON {
		return output.JSON(s.Out, describeToken(revoked, time.Now()))
	}
	fmt.Fprintf(s.Err, "Revoked token %s. Nodes that use %s reject the token within two seconds. Copy the file to the nodes that have their own copy.\n"+
		"To undo the revocation, add this line to the file:\n%s\n", revoked.Name, c.File, revoked)
	return nil
}

// addTokenFileHint adds a hint to an error about a missing token file or an unknown token name.
func addTokenFileHint(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: run xpd token create to create the token file", err)
	case errors.Is(err, access.ErrUnknown):
		return fmt.Errorf("%w: xpd token list shows the names; for a token that is stored in the cluster, omit --file and XPD_TOKENS", err)
	}
	return err
}

func joinRoles(roles []access.Role) string {
	names := make([]string, len(roles))
	for i, r := range roles {
		names[i] = string(r)
	}
	return strings.Join(names, ",")
}

// formatValidity describes when a token expires or has expired.
func formatValidity(e access.Entry, now time.Time) string {
	switch {
	case e.Expires.IsZero():
		return "indefinitely"
	case e.Expired(now):
		return "expired " + e.Expires.Format(time.RFC3339)
	}
	return "until " + e.Expires.Format(time.RFC3339)
}

// auditFlag adds --reason to a command that changes the cluster's tokens or console users.
type auditFlag struct {
	Reason string `placeholder:"TEXT" help:"Reason for the change, recorded in the cluster's audit log (pgctl audit)."`
}

// withReason returns a context that makes the client send --reason.
func (f auditFlag) withReason(ctx context.Context) context.Context {
	return experiment.WithNote(ctx, experiment.Note{Reason: f.Reason})
}
