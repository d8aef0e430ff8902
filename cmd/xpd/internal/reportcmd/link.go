package reportcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/experiment"
)

// Link manages share links, which show results to users who have no token.
type Link struct {
	New  linkCreateCmd `cmd:"" name:"create" aliases:"new" help:"Create a share link to an experiment's results." detail:"The link is shown only once."`
	List linkListCmd   `cmd:"" help:"List an experiment's active share links."`
	End  linkDeleteCmd `cmd:"" name:"delete" aliases:"end" help:"Delete a share link before it expires."`
}

type linkCreateCmd struct {
	Key     string           `arg:"" help:"Key of the experiment."`
	Of      int              `name:"run" placeholder:"N" help:"Number of the run to share (default: the latest run)."`
	For     string           `placeholder:"NAME" help:"Recipient of the link, as a note for xpd link list."`
	Expires command.Lifetime `default:"7d" placeholder:"WHEN" help:"Expiry as a duration (30d, 12h) or a timestamp, at most 90 days from now."`

	command.ServiceFlags
}

// Run creates a link. It prints only the link to stdout.
func (c *linkCreateCmd) Run(ctx context.Context, s command.Streams) error {
	expires, err := c.Expires.Expiry(time.Now())
	if err != nil {
		return err
	}
	if expires.IsZero() {
		return errors.New("--expires: a share link must expire within 90 days; specify a duration such as 30d")
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	conn, cl, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	l, err := cl.Links().Share(ctx, experiment.Link{Experiment: c.Key, Run: c.Of, For: c.For, ExpiresAt: expires})
	if err != nil {
		return conn.Explain(err)
	}
	if c.JSON {
		return output.JSON(s.Out, l)
	}
	fmt.Fprintln(s.Out, conn.Servers[0]+l.Path)
	fmt.Fprintf(s.Err, "Anyone with this link can view the results of run %d on any node until %s. To revoke the link earlier: xpd link delete %s %s\n",
		l.Run, l.ExpiresAt.Format(time.RFC3339), c.Key, l.ID)
	return nil
}

type linkListCmd struct {
	Key string `arg:"" help:"Key of the experiment."`

	command.ServiceFlags
}

// Run lists the experiment's active links.
func (c *linkListCmd) Run(ctx context.Context, s command.Streams) error {
	links, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) ([]experiment.Link, error) {
		return cl.Links().Of(ctx, c.Key)
	})
	if err != nil {
		return err
	}
	t := output.NewTable("ID", "RUN", "EXPIRES", "CREATED BY", "RECIPIENT")
	for _, l := range links {
		t.AddRow(l.ID, l.Run, l.ExpiresAt.Format(time.RFC3339), cmp.Or(l.By, "-"), l.For)
	}
	return output.Print(s.Out, c.JSON, links, t.Write)
}

type linkDeleteCmd struct {
	Key string `arg:"" help:"Key of the experiment."`
	ID  string `arg:"" help:"ID of the link, as shown by xpd link list."`

	command.ChangeFlags
	command.ServiceFlags
}

// Run deletes the link.
func (c *linkDeleteCmd) Run(ctx context.Context, s command.Streams) error {
	if c.DryRun {
		return c.preview(ctx, s)
	}
	out, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (map[string]string, error) {
		return map[string]string{"ended": c.ID}, cl.Links().End(ctx, c.Key, c.ID)
	})
	if err != nil {
		return err
	}
	return output.Printf(s.Out, c.JSON, out, "deleted link %s\n", c.ID)
}

// preview checks that the link exists, and prints what Run would do.
func (c *linkDeleteCmd) preview(ctx context.Context, s command.Streams) error {
	links, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) ([]experiment.Link, error) {
		return cl.Links().Of(ctx, c.Key)
	})
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(links, func(l experiment.Link) bool { return l.ID == c.ID }) {
		return fmt.Errorf("experiment %s has no active link %q: run xpd link list %[1]s to see the IDs", c.Key, c.ID)
	}
	return output.DryRun(s.Out, c.JSON, "delete the link "+c.ID)
}
