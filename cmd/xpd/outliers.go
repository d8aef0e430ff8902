package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// outliersCmd finds events with absurd numbers, and takes them back.
type outliersCmd struct {
	Amount   *float64 `placeholder:"5000.00" help:"Purchases and refunds above this, in --currency (default: what xpd accepts)."`
	Currency string   `placeholder:"EUR" help:"Only purchases in this currency."`
	Value    *float64 `placeholder:"1000" help:"Events of the type --event with a value above this (default: what xpd accepts)."`
	Event    string   `placeholder:"TYPE" help:"Only events of this type."`
	Void     bool     `help:"Take them back for good, so that they count nowhere. Look at the list first."`

	Timeout time.Duration `default:"10m" help:"Give up after this long; run it again to go on."`
	JSON    bool          `help:"Print JSON for scripts."`

	clientflags.Flags `envprefix:"XPD_"`
}

func (c *outliersCmd) query() (content.OutlierQuery, error) {
	q := content.OutlierQuery{Currency: strings.ToUpper(c.Currency), Event: c.Event}
	if c.Amount != nil {
		minor := math.Round(*c.Amount * math.Pow10(words.CurrencyDigits(q.Currency)))
		if !(minor > 0) || q.Currency == "" {
			return q, errors.New("--amount must be above 0, and needs --currency")
		}
		q.Amount = int64(min(minor, experiment.MaxAmount))
	}
	if c.Value != nil {
		if !(*c.Value > 0) || q.Event == "" {
			return q, errors.New("--value must be above 0, and needs --event")
		}
		q.Value = min(*c.Value, experiment.MaxValue)
	}
	return q, nil
}

// Run prints the events, after it has taken them back if it is to.
func (c *outliersCmd) Run(ctx context.Context, s streams) error {
	q, err := c.query()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	way, service, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	find := client.Outliers
	if c.Void {
		find = client.VoidOutliers
	}
	found, err := find(ctx, service, q)
	if err != nil {
		if len(found.Events) > 0 {
			fmt.Fprintf(s.err, "took back %s; run it again for the rest\n", words.Counted(len(found.Events), "event"))
		}
		return way.Explain(err)
	}
	if c.JSON {
		return printJSON(s.out, found)
	}
	return c.print(s, found)
}

func (c *outliersCmd) print(s streams, found content.Outliers) error {
	if len(found.Events) == 0 {
		fmt.Fprintln(s.out, "no event has so large a number")
		return nil
	}
	w := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "EVENT\tTYPE\tOCCURRED\tVALUE\tITEMS TOTAL\tDISCOUNTS")
	for _, e := range found.Events {
		cells := []string{"-", "-", "-"}
		if e.Value != nil {
			cells[0] = fmt.Sprint(*e.Value)
		}
		for i, amount := range []*int64{e.ItemsTotal, e.Discounts} {
			if amount != nil {
				cells[1+i] = words.Money(*amount, e.Currency)
			}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", e.ID, e.Type, e.OccurredAt.UTC().Format(time.RFC3339), strings.Join(cells, "\t"))
	}
	switch events := words.Counted(len(found.Events), "event"); {
	case c.Void:
		fmt.Fprintln(w, "took back", events)
	case found.More:
		fmt.Fprintf(w, "the first %s of more; --void takes back all\n", events)
	default:
		fmt.Fprintf(w, "%s; take them back with --void\n", events)
	}
	return w.Flush()
}
