package main

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/experiment"
)

type approveCmd struct {
	Key      string `arg:"" help:"Key of the experiment."`
	Number   int64  `arg:"" optional:"" name:"version" help:"Version that you reviewed, which must be the current version. Omit the version to show the approval status."`
	Reason   string `xor:"how" placeholder:"TEXT" help:"Review comment, recorded with the approval."`
	Withdraw bool   `xor:"how" help:"Withdraw your approval of the current version."`

	serviceFlags
}

// Run approves an experiment, withdraws an approval, or shows the approvals. Approving requires an explicit version,
// because the experiment may have changed since the approver read it.
func (c *approveCmd) Run(ctx context.Context, s streams) error {
	r, err := callService(ctx, c.serviceFlags, s, func(ctx context.Context, cl *client.Client) (experiment.Review, error) {
		switch {
		case c.Withdraw:
			return cl.Approvals().Withdraw(ctx, c.Key)
		case c.Number != 0:
			return cl.Approvals().Approve(ctx, c.Key, c.Number, c.Reason)
		}
		return cl.Approvals().Get(ctx, c.Key)
	})
	switch {
	case err != nil:
		return err
	case c.JSON:
		return output.JSON(s.out, r)
	case r.Domain == "":
		fmt.Fprintf(s.out, "%s needs no second person\n", c.Key)
		return nil
	}
	if r.Value != "" {
		fmt.Fprintf(s.out, "%s sets the value %s, which the domain %s guards\n", c.Key, r.Value, r.Domain)
	}
	agreed := false
	for _, a := range r.Agreements {
		switch {
		case a.Version != r.Version:
		case a.Lapsed:
			fmt.Fprintf(s.out, "the approval of %s has lapsed: they can no longer change %s\n", a.By, c.Key)
		default:
			agreed = true
			fmt.Fprintf(s.out, "%s has agreed to version %d of %s: anybody else may take it live\n", a.By, a.Version, c.Key)
		}
	}
	if agreed {
		return nil
	}
	fmt.Fprintf(s.out, "nobody has agreed to version %d of %s\n", r.Version, c.Key)
	for _, change := range r.Changes {
		fmt.Fprintf(s.out, "  edited since it was live: %s\n", change.Field)
	}
	fmt.Fprintf(s.out, "read it: xpd experiment show %s\nagree:   xpd experiment agree %[1]s %d\n", c.Key, r.Version)
	return nil
}
