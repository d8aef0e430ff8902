package feedcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/words"
)

// compareOrders prints the orders that differ between the feed's query and xpd. The exit code is 2 if any order differs or is invalid.
func (c *runFeedCmd) compareOrders(ctx context.Context, f feedSession) error {
	if c.From != "" || c.To != "" || c.NoWait {
		return errors.New("a dry run compares all orders and waits for the result: remove --from, --to and --no-wait")
	}
	// This short request reports an unreachable cluster within --timeout.
	if _, err := f.get(ctx, c.Name); err != nil {
		return err
	}
	var result client.FeedComparison
	timedOut, err := c.Wait(ctx, f.Timeout, func(ctx context.Context) (err error) {
		result, err = f.Compare(ctx, c.Name, client.FeedComparisonRequest{Limit: c.Limit})
		return err
	})
	if timedOut {
		result.Error = "it did not finish within --timeout"
	} else if err != nil {
		return err
	}
	if result.Error != "" {
		fmt.Fprintf(f.Err, "The dry run of feed %s has failed: %s\n", c.Name, output.OneLine(result.Error))
		return command.ExitError{Code: 1}
	}
	err = output.Print(f.Out, f.JSON, result, func(out io.Writer) error { return printComparison(out, result) })
	if err == nil && (result.Different > 0 || len(result.Notes) > 0) {
		return command.ExitError{Code: command.ExitChanges}
	}
	return err
}

func printComparison(out io.Writer, c client.FeedComparison) error {
	if len(c.Differences) > 0 {
		t := output.NewTable("ORDER", "DIFFERENCE", "IN THE QUERY", "IN XPD")
		for _, d := range c.Differences {
			t.AddRow(d.OrderID, strings.Join(d.Kinds, ", "), formatOrder(d.Source), formatOrder(d.Stored))
		}
		if err := t.Write(out); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "The query has %s, of which xpd has %s with equal values.\n", words.CountNoun(c.Orders, "order"), words.Count(c.Equal))
	if c.Different > 0 {
		fmt.Fprintf(out, "Different: %s (%s)\n", words.CountNoun(c.Different, "order"), formatCounts(c.Kinds))
	}
	if len(c.Skipped) > 0 {
		fmt.Fprintf(out, "Not compared: %s\n", formatCounts(c.Skipped))
	}
	if n := int64(len(c.Differences)); n < c.Different {
		fmt.Fprintf(out, "The list has only the latest %s. --limit lists more.\n", words.CountNoun(n, "order"))
	}
	for _, note := range c.Notes {
		fmt.Fprintln(out, "Warning:", output.OneLine(note))
	}
	return nil
}

func formatOrder(o *client.FeedOrder) string {
	if o == nil {
		return "-"
	}
	amount, buyer := words.Money(o.ItemsTotal, o.Currency), "buyer "+o.UnitID
	if o.ItemsTotal == 0 {
		amount = "cancelled"
	} else if o.Discounts != 0 {
		amount += " less " + words.Money(o.Discounts, o.Currency)
	}
	if o.UnitID == "" {
		buyer = "erased buyer"
	}
	return amount + ", " + buyer + ", " + o.PlacedAt.UTC().Format(time.RFC3339)
}

func formatCounts(counts map[string]int64) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, name+" "+words.Count(counts[name]))
	}
	return strings.Join(parts, ", ")
}
