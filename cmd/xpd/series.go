package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// seriesCmd prints figures over time.
type seriesCmd struct {
	By         string `default:"day" enum:"day,week,month" help:"A line for each day, week (from Monday) or month."`
	TZ         string `name:"tz" default:"UTC" placeholder:"ZONE" help:"Time zone of the days, such as Europe/Berlin."`
	From       string `placeholder:"DATE" help:"First day, such as 2026-01-31 (default: 30 days ago, or the first exposure)."`
	To         string `placeholder:"DATE" help:"The day after the last one (default: tomorrow, or the end of the experiment)."`
	Experiment string `placeholder:"KEY" help:"Only units that were exposed, by treatment, from their exposure on."`
	Event      string `placeholder:"TYPE" help:"Count events of this type, too."`

	AsOf *time.Time `placeholder:"2026-03-13T00:00:00Z" help:"Count only what had been received by then."`

	Timeout time.Duration `default:"1m" help:"Give up after this long."`
	JSON    bool          `xor:"format" help:"Print JSON for scripts."`
	CSV     bool          `name:"csv" xor:"format" help:"Print CSV for spreadsheets; amounts are in minor units, such as cents."`
	Decimal bool          `help:"With --csv: amounts as in the table, such as 19.99."`

	No          int            `name:"run" placeholder:"N" help:"Of an experiment: an earlier run, by its number (default: the latest)."`
	Tolerance   *time.Duration `help:"Of an experiment: count events that are up to this much earlier than the exposure (default: 1m)."`
	AfterStop   time.Duration  `help:"Of an experiment: count events for this long after the run was stopped."`
	Conflicting bool           `help:"Of an experiment: count units that were seen in two treatments, too."`

	clientflags.Flags `envprefix:"XPD_"`
}

// Run prints the series. What may be wrong with it goes to stderr.
func (c *seriesCmd) Run(ctx context.Context, s streams) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	way, service, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	found, err := client.Series(ctx, service, content.SeriesQuery{
		By: content.Period(c.By), TimeZone: c.TZ, From: c.From, To: c.To, Experiment: c.Experiment, Event: c.Event,
		Settings: content.Settings{Run: c.No, Tolerance: c.Tolerance, AfterStop: c.AfterStop, Conflicting: c.Conflicting, AsOf: c.AsOf},
	})
	if err != nil {
		return way.Explain(err)
	}
	if c.JSON {
		return printJSON(s.out, found)
	}
	if !c.CSV {
		found = found.Shown()
	}
	for _, problem := range found.Problems {
		fmt.Fprintln(s.err, "warning:", problem)
	}
	switch {
	case c.CSV && c.Decimal:
		return found.WriteSheet(s.out)
	case c.CSV:
		return found.WriteCSV(s.out)
	}
	return printSeries(s.out, found)
}

// printSeries prints a table with amounts as people write them.
func printSeries(out io.Writer, s content.Series) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	table := s.Table(words.Amount)
	for i, line := range table {
		text := strings.Join(line, "\t") + "\t"
		if i == 0 {
			text = strings.ToUpper(strings.ReplaceAll(text, "_", " "))
		}
		fmt.Fprintln(w, text)
	}
	return w.Flush()
}
