package flagcmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/experiment"
)

type restoreFlagCmd struct {
	flagChangeOptions

	Earlier int64 `arg:"" name:"version" help:"Number of the version, from xpd flag versions."`
}

// Run restores the version, or proposes the change if the flag requires approval.
func (c *restoreFlagCmd) Run(ctx context.Context, s command.Streams) error {
	return c.runChange(ctx, s, func(ctx context.Context, flags client.Flags) (experiment.FlagStatus, error) {
		return flags.Restore(ctx, c.Key, c.Earlier, 0)
	})
}

type closedProposalsCmd struct {
	Key string `arg:"" help:"Key of the flag."`

	command.ServiceFlags
}

// Run prints the newest proposal first.
func (c *closedProposalsCmd) Run(ctx context.Context, s command.Streams) error {
	closed, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) ([]client.ClosedFlagProposal, error) {
		return cl.Flags().ClosedProposals(ctx, c.Key)
	})
	if err != nil {
		return err
	}
	if len(closed) == 0 {
		return output.Printf(s.Out, c.JSON, closed, "the flag %s has no closed proposals\n", c.Key)
	}
	const layout = "2006-01-02 15:04"
	return output.Print(s.Out, c.JSON, closed, func(w io.Writer) error {
		for _, p := range closed {
			fmt.Fprintln(w, strings.TrimSuffix(fmt.Sprintf("proposal %d, %s, by %s: %s", p.ID, p.At.Local().Format(layout), p.Author, p.Reason), ": "))
			for _, change := range p.Changes {
				fmt.Fprintln(w, "   ", display.FormatChange(change))
			}
			fmt.Fprintln(w, strings.TrimSuffix(fmt.Sprintf("    %s, %s, by %s: %s", p.Outcome, p.ClosedAt.Local().Format(layout), p.ClosedBy, p.Comment), ": "))
		}
		return nil
	})
}
