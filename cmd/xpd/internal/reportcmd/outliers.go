package reportcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// Outliers lists events with implausible amounts or values, and can void them so that no report counts them.
type Outliers struct {
	Amount   *float64 `placeholder:"AMOUNT" help:"Select purchases and refunds above this amount, such as 5000.00. Requires --currency (default: xpd's limit for amounts)."`
	Currency string   `placeholder:"CODE" help:"Select only purchases in this currency, such as EUR."`
	Value    *float64 `placeholder:"NUMBER" help:"Select events with a value above this number. Requires --event (default: xpd's limit for values)."`
	Event    string   `placeholder:"TYPE" help:"Select only events of this type."`
	Void     bool     `help:"Void the selected events permanently, so that no report counts them."`
	DryRun   bool     `help:"With --void: list the events without voiding them."`
	Yes      bool     `short:"y" help:"Void the events without a confirmation prompt."`

	Timeout time.Duration `default:"10m" placeholder:"DURATION" help:"Maximum time to wait. Run the command again to continue."`
	JSON    bool          `help:"Print the result as JSON."`

	clientflags.Flags `envprefix:"XPD_"`
}

func (c *Outliers) buildQuery() (content.OutlierQuery, error) {
	q := content.OutlierQuery{Currency: strings.ToUpper(c.Currency), Event: c.Event}
	mustPrompt := c.Void && !c.Yes && !c.DryRun
	if mustPrompt && c.JSON {
		return q, errors.New("--void with --json cannot prompt for confirmation: add --yes")
	}
	if c.Amount != nil {
		minor := math.Round(*c.Amount * math.Pow10(words.CurrencyDigits(q.Currency)))
		if !(minor > 0) || q.Currency == "" {
			return q, errors.New("--amount must be greater than 0 and requires --currency")
		}
		q.Amount = int64(min(minor, experiment.MaxAmount))
	}
	if c.Value != nil {
		if !(*c.Value > 0) || q.Event == "" {
			return q, errors.New("--value must be greater than 0 and requires --event")
		}
		q.Value = min(*c.Value, experiment.MaxValue)
	}
	return q, nil
}

// Run lists the outliers. With --void, it voids them after a confirmation.
func (c *Outliers) Run(ctx context.Context, s command.Streams) error {
	q, err := c.buildQuery()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	conn, service, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	found, err := service.Reports().Outliers(ctx, q)
	if err == nil && !c.JSON {
		err = c.print(s, found)
	}
	shouldVoid := c.Void && !c.DryRun
	if err == nil && shouldVoid && len(found.Events) > 0 {
		if !c.Yes && !command.Confirm(s, "Void these events permanently?") {
			fmt.Fprintln(s.Out, "no events were voided")
			return nil
		}
		found, err = service.Reports().VoidOutliers(ctx, q)
		fmt.Fprintln(s.Err, "voided", words.CountNoun(len(found.Events), "event"))
	}
	if err != nil {
		return conn.Explain(err)
	}
	if c.JSON {
		return output.JSON(s.Out, found)
	}
	return nil
}

func (c *Outliers) print(s command.Streams, found content.Outliers) error {
	if len(found.Events) == 0 {
		fmt.Fprintln(s.Out, "no events exceed the limits")
		return nil
	}
	t := output.NewTable("EVENT", "TYPE", "OCCURRED", "VALUE", "ITEMS TOTAL", "DISCOUNTS", "SENDER", "ORDER")
	for _, e := range found.Events {
		cells := []any{e.ID, e.Type, e.OccurredAt.UTC().Format(time.RFC3339), "-", "-", "-", cmp.Or(e.Sender, "-"), strconv.Quote(e.OrderID)}
		if e.Value != nil {
			cells[3] = *e.Value
		}
		if e.ItemsTotal != nil {
			cells[4] = words.Money(*e.ItemsTotal, e.Currency)
		}
		if e.Discounts != nil {
			cells[5] = words.Money(*e.Discounts, e.Currency)
		}
		t.AddRow(cells...)
	}
	summary := words.CountNoun(len(found.Events), "event")
	if found.More {
		summary = "showing only the first " + summary
	}
	if !c.Void {
		summary += "; add --void to exclude these events from all reports"
	}
	if c.Void && c.DryRun {
		summary += "; dry run: no events were voided"
	}
	t.Notes = []string{summary}
	return t.Write(s.Out)
}
