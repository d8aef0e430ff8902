package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// linkCmd shows results to people without a token.
type linkCmd struct {
	New  linkNewCmd  `cmd:"" help:"Make a link to one result, and print it: this is the only time that it is shown."`
	List linkListCmd `cmd:"" help:"List the links to an experiment that have not ended."`
	End  linkEndCmd  `cmd:"" help:"End one before its time."`
}

type linkNewCmd struct {
	Key     string   `arg:"" help:"Key of the experiment."`
	Of      int      `name:"run" placeholder:"N" help:"The run whose result it shows; default: the latest."`
	For     string   `help:"Whom it is for, as a reminder."`
	Expires lifetime `default:"7d" help:"When it ends: in so many days or hours (12h), or at a time; within 90 days."`

	service
}

// Run prints the link alone to stdout.
func (c *linkNewCmd) Run(ctx context.Context, s streams) error {
	expires, err := c.Expires.from(time.Now())
	if err != nil {
		return err
	}
	if expires.IsZero() {
		return errors.New("--expires: a link ends by itself, in 90d at the latest")
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	way, cl, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	l, err := client.NewLinks(cl).Share(ctx, experiment.Link{Experiment: c.Key, Run: c.Of, For: c.For, ExpiresAt: expires})
	if err != nil {
		return way.Explain(err)
	}
	if c.JSON {
		return printJSON(s.out, l)
	}
	fmt.Fprintln(s.out, way.Servers[0]+l.Path)
	fmt.Fprintf(s.err, "Whoever has it sees the result of run %d until %s, at any node. To end it sooner: xpd link end %s %s\n",
		l.Run, l.ExpiresAt.Format(time.RFC3339), c.Key, l.ID)
	return nil
}

type linkListCmd struct {
	Key string `arg:"" help:"Key of the experiment."`

	service
}

// Run prints a line for each.
func (c *linkListCmd) Run(ctx context.Context, s streams) error {
	all, err := askService(ctx, c.service, s, func(ctx context.Context, cl *client.Client) ([]experiment.Link, error) {
		return client.NewLinks(cl).Of(ctx, c.Key)
	})
	if err != nil {
		return err
	}
	if c.JSON {
		return printJSON(s.out, all)
	}
	w := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tRUN\tUNTIL\tBY\tFOR")
	for _, l := range all {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\n", l.ID, l.Run, l.ExpiresAt.Format(time.RFC3339), cmp.Or(l.By, "-"), l.For)
	}
	return w.Flush()
}

type linkEndCmd struct {
	Key string `arg:"" help:"Key of the experiment."`
	ID  string `arg:"" help:"Of the link, as xpd link list shows it."`

	service
}

// Run ends the link.
func (c *linkEndCmd) Run(ctx context.Context, s streams) error {
	out, err := askService(ctx, c.service, s, func(ctx context.Context, cl *client.Client) (map[string]string, error) {
		return map[string]string{"ended": c.ID}, client.NewLinks(cl).End(ctx, c.Key, c.ID)
	})
	if err != nil {
		return err
	}
	if c.JSON {
		return printJSON(s.out, out)
	}
	fmt.Fprintln(s.out, "the link", c.ID, "has ended")
	return nil
}
