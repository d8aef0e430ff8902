package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// seriesCmd prints a time series of sessions, orders and sales.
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

// Run prints the series, and writes warnings about the data to stderr.
func (c *seriesCmd) Run(ctx context.Context, s streams) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	conn, service, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	found, err := service.Reports().Series(ctx, content.SeriesQuery{
		By: content.Period(c.By), TimeZone: c.TZ, From: c.From, To: c.To, Experiment: c.Experiment, Event: c.Event,
		Settings: content.Settings{Run: c.No, Tolerance: c.Tolerance, AfterStop: c.AfterStop, Conflicting: c.Conflicting, AsOf: c.AsOf},
	})
	if err != nil {
		return conn.Explain(err)
	}
	if c.JSON {
		return output.JSON(s.out, found)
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

// printSeries prints the series as a table, with human-readable amounts.
func printSeries(out io.Writer, s content.Series) error {
	t := output.Table{Rows: s.Table(words.Amount), AlignRight: true}
	for _, name := range t.Rows[0] {
		t.Header = append(t.Header, strings.ToUpper(strings.ReplaceAll(name, "_", " ")))
	}
	t.Rows = t.Rows[1:]
	return t.Write(out)
}
