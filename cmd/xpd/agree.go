package main

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

type agreeCmd struct {
	Key      string `arg:"" help:"Key of the experiment."`
	Number   int64  `arg:"" optional:"" name:"version" help:"The version that you have read; it must be the current one."`
	Reason   string `xor:"how" help:"What you have checked, for the record."`
	Withdraw bool   `xor:"how" help:"Take your agreement to the current version back."`

	service
}

// Run agrees to no version that was not named: it may have changed since somebody read it.
func (c *agreeCmd) Run(ctx context.Context, s streams) error {
	r, err := askService(ctx, c.service, s, func(ctx context.Context, cl *client.Client) (experiment.Review, error) {
		switch {
		case c.Withdraw:
			return client.WithdrawAgreement(ctx, cl, c.Key)
		case c.Number != 0:
			return client.Agree(ctx, cl, c.Key, c.Number, c.Reason)
		}
		return client.Review(ctx, cl, c.Key)
	})
	switch {
	case err != nil:
		return err
	case c.JSON:
		return printJSON(s.out, r)
	case r.Domain == "":
		fmt.Fprintf(s.out, "%s needs no second person\n", c.Key)
		return nil
	}
	agreed := false
	for _, a := range r.Agreements {
		if a.Version == r.Version {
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
