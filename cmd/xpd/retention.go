package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/months"
)

// retentionCmd manages the automatic deletion of old events.
type retentionCmd struct {
	Show retentionShowCmd `cmd:"" default:"withargs" help:"Show the retention setting and the event partitions."`
	Set  retentionSetCmd  `cmd:"" help:"Delete events automatically after a number of months." detail:"Warning: xpd keeps no copy of the deleted events. To keep files, use xpd archive instead."`
	Off  retentionOffCmd  `cmd:"" help:"Keep all events. This is the default."`
}

type retentionShowCmd struct{ serviceFlags }

// Run prints the setting, its progress and the partitions.
func (c *retentionShowCmd) Run(ctx context.Context, s streams) error {
	r, err := callService(ctx, c.serviceFlags, s, func(ctx context.Context, cl *client.Client) (months.Retention, error) {
		return cl.OldEvents().Retention(ctx)
	})
	if err != nil {
		return err
	}
	return output.Print(s.out, c.JSON, r, func(w io.Writer) error {
		fmt.Fprintln(w, describeRetention(r))
		if r.PartitioningPaused != "" {
			fmt.Fprintln(w, "partitioning is paused:", r.PartitioningPaused)
		}
		fmt.Fprintln(w)
		t := output.NewTable("PARTITION", "SIZE", "STATE")
		for _, p := range r.Partitions {
			state := "closed"
			if p.Current {
				state = "receives new events"
			}
			t.AddRow(p.Name, words.Size(p.Bytes), state)
		}
		return t.Write(w)
	})
}

// describeRetention returns the setting and its progress as text.
func describeRetention(r months.Retention) string {
	if r.Months == 0 {
		return "retention is off: xpd keeps all events"
	}
	text := "xpd keeps the events of the current month and of " + words.CountNoun(r.Months, "earlier month") + "\n"
	switch {
	case r.DeletedBefore >= r.ExpiredBefore:
		return text + "the events from before " + r.DeletedBefore + " have been deleted"
	case r.Error != "":
		return text + "the deletion is failing: " + r.Error + "\nxpd retries automatically; to stop the deletion, run xpd retention off"
	case r.WaitingFor != "":
		return text + "the deletion of the events from before " + r.ExpiredBefore + " is waiting: " + r.WaitingFor
	}
	return text + "xpd is deleting the events from before " + r.ExpiredBefore + " in the background"
}

type retentionSetCmd struct {
	Months int  `arg:"" help:"Number of months to keep in addition to the current month (UTC)."`
	Yes    bool `short:"y" help:"Do not ask for confirmation."`
	DryRun bool `help:"Show what would happen, without changing anything."`

	serviceFlags
}

// Run turns retention on, after a confirmation.
func (c *retentionSetCmd) Run(ctx context.Context, s streams) error {
	if c.Months < 1 || c.Months > months.MaxRetention {
		return fmt.Errorf("the number of months must be from 1 to %d, not %d; to keep all events, run xpd retention off", months.MaxRetention, c.Months)
	}
	action := "permanently delete the events from before " + months.ExpiredBefore(time.Now(), c.Months) + ", and one more month every month"
	switch {
	case c.DryRun:
		return output.DryRun(s.out, c.JSON, action)
	case c.Yes:
	case c.JSON:
		return errors.New("retention deletes events permanently, and --json never prompts: add --yes to confirm")
	case !confirm(s, "xpd will "+action+". Continue?"):
		return errors.New("the retention setting was not changed; answer y, or add --yes to skip the question")
	}
	return setRetention(ctx, c.serviceFlags, s, c.Months)
}

type retentionOffCmd struct {
	changeFlags
	serviceFlags
}

// Run turns retention off.
func (c *retentionOffCmd) Run(ctx context.Context, s streams) error {
	if c.DryRun {
		return output.DryRun(s.out, c.JSON, "keep all events")
	}
	return setRetention(ctx, c.serviceFlags, s, 0)
}

func setRetention(ctx context.Context, flags serviceFlags, s streams, keep int) error {
	r, err := callService(ctx, flags, s, func(ctx context.Context, cl *client.Client) (months.Retention, error) {
		return cl.OldEvents().SetRetention(ctx, keep)
	})
	if err != nil {
		return err
	}
	return output.Printf(s.out, flags.JSON, r, "%s\n", describeRetention(r))
}
