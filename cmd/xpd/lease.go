package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// leaseCmd is about shops that decide in their own process.
type leaseCmd struct {
	List leaseListCmd `cmd:"" default:"withargs" help:"List the processes that have a lease."`
	End  leaseEndCmd  `cmd:"" help:"End the lease of a process that is dead, so that no edit waits for it."`
}

type leaseListCmd struct{ service }

// Run prints a line for each.
func (c *leaseListCmd) Run(ctx context.Context, s streams) error {
	all, err := askService(ctx, c.service, s, func(ctx context.Context, cl *client.Client) ([]experiment.Lease, error) {
		return client.NewLeases(cl).List(ctx)
	})
	if err != nil {
		return err
	}
	if c.JSON {
		return printJSON(s.out, all)
	}
	if len(all) == 0 {
		fmt.Fprintln(s.out, "no process has a lease")
		return nil
	}
	w := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "PROCESS\tRENEWED\tENDS\tWAITED FOR\tID")
	for _, l := range all {
		waited := "no"
		if l.WaitedFor {
			waited = "yes"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", printable(l.Name), l.RenewedAt.Local().Format(time.TimeOnly), l.EndsAt.Local().Format(time.TimeOnly), waited, l.ID)
	}
	return w.Flush()
}

type leaseEndCmd struct {
	ID string `arg:"" help:"Of the lease, or the name of its process, as xpd lease shows them. A process that is only cut off would go on to give treatments that others contradict."`

	service
}

// Run ends the lease.
func (c *leaseEndCmd) Run(ctx context.Context, s streams) error {
	found := 0
	out, err := askService(ctx, c.service, s, func(ctx context.Context, cl *client.Client) (map[string]string, error) {
		leases := client.NewLeases(cl)
		all, err := leases.List(ctx)
		if err != nil {
			return nil, err
		}
		meant := slices.DeleteFunc(all, func(l experiment.Lease) bool { return !strings.EqualFold(l.ID, c.ID) && l.Name != c.ID })
		if found = len(meant); found != 1 {
			return nil, nil
		}
		return map[string]string{"ended": meant[0].ID}, leases.End(ctx, meant[0].ID)
	})
	switch {
	case err != nil:
		return err
	case found == 0:
		return fmt.Errorf("no lease has the id or the name %q: it may have ended by itself, and xpd lease lists the others", c.ID)
	case found > 1:
		return fmt.Errorf("%d processes are called %q: give the id that xpd lease shows", found, c.ID)
	}
	if c.JSON {
		return printJSON(s.out, out)
	}
	fmt.Fprintln(s.out, "the lease", out["ended"], "has ended")
	return nil
}

// tellWaiting says why a command that changes something takes long.
func tellWaiting(s streams, p *client.Problem) {
	fmt.Fprintf(s.err, "%s (see xpd lease)\n", strings.TrimSpace(p.Detail))
}
