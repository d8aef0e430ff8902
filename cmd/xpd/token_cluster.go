package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

// askService returns what the cluster answers to one call.
func askService[T any](ctx context.Context, c service, s streams, ask func(context.Context, *client.Client) (T, error)) (out T, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	way, cl, err := openService(c.Flags, s)
	if err != nil {
		return out, err
	}
	if out, err = ask(ctx, cl); err != nil {
		return out, way.Explain(err)
	}
	return out, nil
}

// orFile reminds whoever reaches no cluster of the other way.
func orFile(err error) error {
	if _, answered := errors.AsType[*client.Problem](err); answered {
		return err
	}
	return fmt.Errorf("%w; to work on a token file instead, name it with --file", err)
}

func entryOf(h pgcluster.Holder) access.Entry {
	e := access.Entry{Name: h.Name, Expires: h.Expires}
	for _, r := range h.Roles {
		e.Roles = append(e.Roles, access.Role(r))
	}
	return e
}

func describeHolder(h pgcluster.Holder) tokenJSON {
	t := describeToken(entryOf(h), time.Now())
	t.Person, t.By, t.OnHost, t.Revoked = h.Person, h.By, h.OnHost, h.Revoked
	return t
}

func (c *tokenNewCmd) inCluster(ctx context.Context, s streams, expires time.Time) error {
	made, err := askService(ctx, c.service, s, func(ctx context.Context, cl *client.Client) (pgcluster.NewToken, error) {
		return client.NewAccess(cl).AddToken(ctx, pgcluster.Holder{Name: c.Name, Roles: c.Roles, Person: c.Person, Expires: expires})
	})
	if err != nil {
		return orFile(err)
	}
	if c.JSON {
		out := describeHolder(made.Holder)
		out.Token, out.SigningKey = made.Token, made.SigningKey
		err = printJSON(s.out, out)
	} else {
		_, err = fmt.Fprintln(s.out, made.Token)
	}
	if err != nil {
		return fmt.Errorf("%s has a token that could not be shown: revoke it and make another: %w", c.Name, err)
	}
	fmt.Fprintf(s.err, "%s may %s, %s. The cluster keeps only the hash; all nodes follow by themselves.\n",
		c.Name, strings.Join(made.Roles, ","), validUntil(entryOf(made.Holder), time.Now()))
	c.warn(s)
	return nil
}

func holders(ctx context.Context, cl *client.Client) (pgcluster.Holders, error) {
	return client.NewAccess(cl).Holders(ctx)
}

func (c *tokenListCmd) inCluster(ctx context.Context, s streams) error {
	all, err := askService(ctx, c.service, s, holders)
	if err != nil {
		return orFile(err)
	}
	if c.JSON {
		list := make([]tokenJSON, len(all.Tokens))
		for i, h := range all.Tokens {
			list[i] = describeHolder(h)
		}
		return printJSON(s.out, list)
	}
	w := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tROLES\tVALID\tPERSON\tFROM")
	for _, h := range all.Tokens {
		valid := validUntil(entryOf(h), time.Now())
		if h.Revoked {
			valid = "revoked by " + h.By
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", h.Name, strings.Join(h.Roles, ","), valid, cmp.Or(h.Person, "-"), givenBy(h, "the token file"))
	}
	return w.Flush()
}

func givenBy(h pgcluster.Holder, onHost string) string {
	if h.OnHost {
		return onHost
	}
	return h.By
}

func (c *tokenRevokeCmd) inCluster(ctx context.Context, s streams) error {
	gone, err := askService(ctx, c.service, s, func(ctx context.Context, cl *client.Client) (pgcluster.Holder, error) {
		return client.NewAccess(cl).RevokeToken(ctx, c.Name)
	})
	if err != nil {
		return orFile(err)
	}
	if c.JSON {
		return printJSON(s.out, describeHolder(gone))
	}
	fmt.Fprintf(s.err, "%s is revoked on all nodes, for good.\n", gone.Name)
	if gone.OnHost {
		fmt.Fprintln(s.err, "Take its line out of the token file, too: a cluster that is made anew with that file would let it in.")
	}
	return nil
}

// personCmd changes the roles of those whom a sign-in proxy names.
type personCmd struct {
	List   personListCmd   `cmd:"" help:"List people by name."`
	Set    personSetCmd    `cmd:"" help:"Give somebody roles, in the place of those that they had."`
	Remove personRemoveCmd `cmd:"" help:"Leave somebody the roles that everybody has."`
}

type personListCmd struct{ service }

// Run prints a line for each, and one for all others.
func (c *personListCmd) Run(ctx context.Context, s streams) error {
	all, err := askService(ctx, c.service, s, holders)
	if err != nil {
		return err
	}
	if !all.SignInProxy {
		fmt.Fprintln(s.err, "warning: this node has no --sign-in-proxy, so nobody signs in by name")
	}
	if c.JSON {
		return printJSON(s.out, all.People)
	}
	w := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tROLES\tFROM")
	for _, h := range append(all.People, pgcluster.Holder{Name: "(everybody else)", Roles: all.Everybody, OnHost: true}) {
		fmt.Fprintf(w, "%s\t%s\t%s\n", h.Name, rolesOrNone(h), givenBy(h, "--sign-in-role"))
	}
	return w.Flush()
}

func rolesOrNone(h pgcluster.Holder) string { return cmp.Or(strings.Join(h.Roles, ","), "none") }

type personSetCmd struct {
	Name  string   `arg:"" help:"As the proxy names them, such as ann@shop.example."`
	Roles []string `required:"" placeholder:"ROLE" help:"What they may do: viewer, owner:NAME, experimenter, assign, ingest, dba, admin; none shuts them out."`

	service
}

// Run says what the person may do now.
func (c *personSetCmd) Run(ctx context.Context, s streams) error {
	if len(c.Roles) == 1 && c.Roles[0] == "none" {
		c.Roles = nil
	}
	return changePerson(ctx, c.service, s, func(ctx context.Context, cl *client.Client) (pgcluster.Holder, error) {
		return client.NewAccess(cl).SetPerson(ctx, c.Name, c.Roles)
	})
}

type personRemoveCmd struct {
	Name string `arg:"" help:"As xpd person list shows it."`

	service
}

// Run says what the person may still do.
func (c *personRemoveCmd) Run(ctx context.Context, s streams) error {
	return changePerson(ctx, c.service, s, func(ctx context.Context, cl *client.Client) (pgcluster.Holder, error) {
		return client.NewAccess(cl).RemovePerson(ctx, c.Name)
	})
}

func changePerson(ctx context.Context, c service, s streams, change func(context.Context, *client.Client) (pgcluster.Holder, error)) error {
	h, err := askService(ctx, c, s, change)
	if err != nil {
		return err
	}
	if c.JSON {
		return printJSON(s.out, h)
	}
	fmt.Fprintf(s.out, "roles of %s: %s\n", h.Name, rolesOrNone(h))
	return nil
}
