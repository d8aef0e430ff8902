package experimentcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/experiment"
)

// Lease manages SDK leases. A lease is a time-limited permission for an application process to assign units by local
// evaluation. An edit that affects a leased layer waits until the process releases the layer or the lease expires.
type Lease struct {
	List leaseListCmd   `cmd:"" default:"withargs" help:"List the SDK processes that hold a lease."`
	End  leaseDeleteCmd `cmd:"" name:"delete" aliases:"end" help:"Delete a dead process's lease, so that edits stop waiting." detail:"Warning: make sure that the process has stopped. A process that is only unreachable keeps serving treatments that can conflict with other assignments."`
}

type leaseListCmd struct{ command.ServiceFlags }

// Run lists the leases.
func (c *leaseListCmd) Run(ctx context.Context, s command.Streams) error {
	active, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) ([]experiment.Lease, error) {
		return cl.Leases().List(ctx)
	})
	if err != nil {
		return err
	}
	t := output.NewTable("PROCESS", "RENEWED", "EXPIRES", "BLOCKS AN EDIT", "ID")
	t.IfEmpty = "no process has a lease"
	for _, l := range active {
		blocksEdit := "no"
		if l.WaitedFor {
			blocksEdit = "yes"
		}
		t.AddRow(l.Name, l.RenewedAt.Local().Format(time.TimeOnly), l.EndsAt.Local().Format(time.TimeOnly), blocksEdit, l.ID)
	}
	return output.Print(s.Out, c.JSON, active, t.Write)
}

type leaseDeleteCmd struct {
	ID string `arg:"" help:"Lease ID or process name, as shown by xpd lease list."`

	command.ChangeFlags
	command.ServiceFlags
}

// Run deletes the lease with the given ID or process name.
func (c *leaseDeleteCmd) Run(ctx context.Context, s command.Streams) error {
	found := 0
	out, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (map[string]string, error) {
		leases := cl.Leases()
		active, err := leases.List(ctx)
		if err != nil {
			return nil, err
		}
		matches := slices.DeleteFunc(active, func(l experiment.Lease) bool { return !strings.EqualFold(l.ID, c.ID) && l.Name != c.ID })
		if found = len(matches); found != 1 {
			return nil, nil
		}
		ended := map[string]string{"ended": matches[0].ID}
		if c.DryRun {
			return ended, nil
		}
		return ended, leases.End(ctx, matches[0].ID)
	})
	switch {
	case err != nil:
		return err
	case found == 0:
		return fmt.Errorf("no lease has the ID or process name %q: the lease may have expired; run xpd lease list to see the active leases", c.ID)
	case found > 1:
		return fmt.Errorf("%d processes have the name %q: specify a lease ID from xpd lease list instead", found, c.ID)
	}
	if c.DryRun {
		return output.DryRun(s.Out, c.JSON, "delete the lease "+out["ended"])
	}
	return output.Printf(s.Out, c.JSON, out, "deleted lease %s\n", out["ended"])
}
