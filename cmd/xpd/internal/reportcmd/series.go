package reportcmd

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// Series prints a time series of sessions, orders and sales.
type Series struct {
	By         string `default:"day" enum:"day,week,month" placeholder:"PERIOD" help:"Period of each row: day, week (starting on Monday) or month."`
	TZ         string `name:"time-zone" default:"UTC" placeholder:"ZONE" aliases:"tz" help:"Time zone for day boundaries, such as Europe/Berlin."`
	From       string `placeholder:"DATE" help:"First day, such as 2026-01-31 (default: 30 days, 12 weeks or 12 months ago, or the first exposure)."`
	To         string `placeholder:"DATE" help:"End date, exclusive (default: tomorrow, or the end of the experiment)."`
	Experiment string `placeholder:"KEY" help:"Count only this experiment's exposed units, by treatment, from their exposure onward."`
	Event      string `placeholder:"TYPE" help:"Also count events of this type."`

	AsOf      string `placeholder:"TIME" help:"Count only data received by this time, such as 2026-03-13T00:00:00Z."`
	Recompute bool   `help:"Compute the series from the current data, even if a stored result exists."`

	Wait    ResultWait `embed:""`
	JSON    bool       `xor:"format" help:"Print the result as JSON."`
	CSV     bool       `name:"csv" xor:"format" help:"Print CSV. Amounts are in minor units, such as cents."`
	Decimal bool       `help:"With --csv: print amounts as decimals, such as 19.99."`

	No          int            `name:"run" placeholder:"N" help:"With --experiment: number of the run (default: the latest run)."`
	Tolerance   *time.Duration `placeholder:"DURATION" help:"With --experiment: count events up to this long before the exposure (default: 1m)."`
	AfterStop   time.Duration  `placeholder:"DURATION" help:"With --experiment: count events for this long after the run stopped."`
	Conflicting bool           `help:"With --experiment: include units that were assigned more than one treatment."`

	clientflags.Flags `envprefix:"XPD_"`
}

// Run prints the series, and writes warnings about the data to stderr.
func (c *Series) Run(ctx context.Context, s command.Streams) error {
	times, err := content.ParseSettings(url.Values{"as_of": {c.AsOf}, "tz": {c.TZ}})
	if err != nil {
		return err
	}
	conn, service, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	began := time.Now()
	series, err := AwaitResult(ctx, c.Wait, s.Err, func(ctx context.Context) (content.Series, error) {
		return service.Reports().Series(ctx, content.SeriesQuery{
			By: content.Period(c.By), TimeZone: c.TZ, From: c.From, To: c.To, Experiment: c.Experiment, Event: c.Event,
			Settings: content.Settings{Run: c.No, Tolerance: c.Tolerance, AfterStop: c.AfterStop, Conflicting: c.Conflicting, AsOf: times.AsOf, Afresh: c.Recompute},
		})
	})
	if err != nil {
		return conn.Explain(err)
	}
	noteStoredResult(s.Err, series.GeneratedAt, series.NewerDataAt, began)
	if c.JSON {
		return output.JSON(s.Out, series)
	}
	if !c.CSV {
		series = series.Shown() // Limit the number of currencies in the table.
	}
	for _, problem := range series.Problems {
		fmt.Fprintln(s.Err, "warning:", problem)
	}
	switch {
	case c.CSV && c.Decimal:
		return series.WriteSheet(s.Out)
	case c.CSV:
		return series.WriteCSV(s.Out)
	}
	return printSeries(s.Out, series)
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
