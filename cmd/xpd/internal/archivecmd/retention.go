package archivecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/months"
)

// Retention manages the automatic deletion of old events.
type Retention struct {
	Show retentionShowCmd `cmd:"" default:"withargs" help:"Show the retention setting and the event partitions."`
	Set  retentionSetCmd  `cmd:"" help:"Delete events automatically after a number of months." detail:"Warning: xpd keeps no copy of the deleted events. To keep files, use xpd archive instead."`
	Off  retentionOffCmd  `cmd:"" help:"Keep all events. This is the default."`
}

type retentionShowCmd struct{ command.ServiceFlags }

// Run prints the setting, its progress and the partitions.
func (c *retentionShowCmd) Run(ctx context.Context, s command.Streams) error {
	r, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (months.Retention, error) {
		return cl.OldEvents().Retention(ctx)
	})
	if err != nil {
		return err
	}
	return output.Print(s.Out, c.JSON, r, func(w io.Writer) error {
		fmt.Fprintln(w, describeRetention(r))
		if len(r.IncompleteMonths) > 0 {
			fmt.Fprintln(w, DescribeIncompleteMonths(r))
		}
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

// DescribeIncompleteMonths lists the months whose events were archived or deleted.
func DescribeIncompleteMonths(r months.Retention) string {
	return "months with archived or deleted events: " + strings.Join(r.IncompleteMonths, ", ")
}

type retentionSetCmd struct {
	Months int  `arg:"" help:"Number of months to keep in addition to the current month (UTC)."`
	Yes    bool `short:"y" help:"Do not ask for confirmation."`
	DryRun bool `help:"Show the numbers of events, the affected experiments and what could no longer be computed, without changing anything."`

	command.ServiceFlags
}

// Run turns retention on, after a confirmation.
func (c *retentionSetCmd) Run(ctx context.Context, s command.Streams) error {
	if c.Months < 1 || c.Months > months.MaxRetention {
		return fmt.Errorf("the number of months must be from 1 to %d, not %d; to keep all events, run xpd retention off", months.MaxRetention, c.Months)
	}
	if c.Yes && !c.DryRun {
		return setRetention(ctx, c.ServiceFlags, s, c.Months)
	}
	if c.JSON && !c.DryRun {
		return errors.New("retention deletes events permanently, and --json never prompts: add --yes to confirm")
	}
	before := months.ExpiredBefore(time.Now(), c.Months)
	action := "permanently delete the events from before " + before + ", and one more month every month"
	p, err := c.preview(ctx, s, before)
	if err != nil {
		return err
	}
	if c.JSON {
		return output.JSON(s.Out, retentionDryRun{DryRun: true, Action: action, removalPreview: p})
	}
	if err := p.write(s.Out); err != nil {
		return err
	}
	if fmt.Fprintln(s.Out); c.DryRun {
		return output.DryRun(s.Out, false, action)
	}
	if !command.Confirm(s, "xpd will "+action+". Continue?") {
		return errors.New("the retention setting was not changed; answer y, or add --yes to skip the question")
	}
	return setRetention(ctx, c.ServiceFlags, s, c.Months)
}

// retentionDryRun is the JSON output of a dry run.
type retentionDryRun struct {
	removalPreview

	DryRun bool   `json:"dry_run"`
	Action string `json:"action"`
}

// preview returns the effects of deleting the events from before a month.
func (c *retentionSetCmd) preview(ctx context.Context, s command.Streams, before string) (removalPreview, error) {
	conn, service, err := command.OpenService(c.Flags, s)
	if err != nil {
		return removalPreview{}, err
	}
	p, err := (&archiver{service: service.OldEvents(), before: before, timeout: c.Timeout, stderr: s.Err}).preview(ctx)
	for i, n := range p.Experiments {
		if n.Do != "" {
			p.Experiments[i].Do = "has not stopped: xpd keeps the events since " + months.Name(n.Since) + " for now, and deletes them as soon as the experiment stops"
		}
	}
	return p, conn.Explain(err)
}

type retentionOffCmd struct {
	command.ChangeFlags
	command.ServiceFlags
}

// Run turns retention off.
func (c *retentionOffCmd) Run(ctx context.Context, s command.Streams) error {
	if c.DryRun {
		return output.DryRun(s.Out, c.JSON, "keep all events")
	}
	return setRetention(ctx, c.ServiceFlags, s, 0)
}

func setRetention(ctx context.Context, flags command.ServiceFlags, s command.Streams, keep int) error {
	r, err := command.CallService(ctx, flags, s, func(ctx context.Context, cl *client.Client) (months.Retention, error) {
		return cl.OldEvents().SetRetention(ctx, keep)
	})
	if err != nil {
		return err
	}
	return output.Printf(s.Out, flags.JSON, r, "%s\n", describeRetention(r))
}
