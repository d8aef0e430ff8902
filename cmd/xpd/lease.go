package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/experiment"
)

// leaseCmd manages the SDK leases of processes that use local evaluation.
type leaseCmd struct {
	List leaseListCmd `cmd:"" default:"withargs" help:"List the SDK processes that hold a lease."`
	End  leaseEndCmd  `cmd:"" name:"delete" aliases:"end" help:"Delete a dead process's lease, so that edits stop waiting." detail:"Warning: make sure that the process has stopped. A process that is only unreachable keeps serving treatments that can conflict with other assignments."`
}

type leaseListCmd struct{ serviceFlags }

// Run lists the leases.
func (c *leaseListCmd) Run(ctx context.Context, s streams) error {
	all, err := callService(ctx, c.serviceFlags, s, func(ctx context.Context, cl *client.Client) ([]experiment.Lease, error) {
		return cl.Leases().List(ctx)
	})
	if err != nil {
		return err
	}
	t := output.NewTable("PROCESS", "RENEWED", "ENDS", "WAITED FOR", "ID")
	t.IfEmpty = "no process has a lease"
	for _, l := range all {
		waited := "no"
		if l.WaitedFor {
			waited = "yes"
		}
		t.AddRow(l.Name, l.RenewedAt.Local().Format(time.TimeOnly), l.EndsAt.Local().Format(time.TimeOnly), waited, l.ID)
	}
	return output.Print(s.out, c.JSON, all, t.Write)
}

type leaseEndCmd struct {
	ID string `arg:"" help:"Lease ID or process name, as shown by xpd lease list."`

	changeFlags
	serviceFlags
}

// Run ends the lease.
func (c *leaseEndCmd) Run(ctx context.Context, s streams) error {
	found := 0
	out, err := callService(ctx, c.serviceFlags, s, func(ctx context.Context, cl *client.Client) (map[string]string, error) {
		leases := cl.Leases()
		all, err := leases.List(ctx)
		if err != nil {
			return nil, err
		}
		meant := slices.DeleteFunc(all, func(l experiment.Lease) bool { return !strings.EqualFold(l.ID, c.ID) && l.Name != c.ID })
		if found = len(meant); found != 1 {
			return nil, nil
		}
		ended := map[string]string{"ended": meant[0].ID}
		if c.DryRun {
			return ended, nil
		}
		return ended, leases.End(ctx, meant[0].ID)
	})
	switch {
	case err != nil:
		return err
	case found == 0:
		return fmt.Errorf("no lease has the id or the name %q: it may have ended by itself, and xpd lease lists the others", c.ID)
	case found > 1:
		return fmt.Errorf("%d processes are called %q: give the id that xpd lease shows", found, c.ID)
	}
	if c.DryRun {
		return output.DryRun(s.out, c.JSON, "delete the lease "+out["ended"])
	}
	return output.Printf(s.out, c.JSON, out, "the lease %s has ended\n", out["ended"])
}

// printWaitReason tells the user that a change is waiting for an SDK lease.
func printWaitReason(s streams, p *client.Problem) {
	fmt.Fprintf(s.err, "%s (see xpd lease)\n", strings.TrimSpace(p.Detail))
}
