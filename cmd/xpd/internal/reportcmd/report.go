package reportcmd

import (
	"context"
	"errors"
	"net/url"
	"time"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/report/content"
)

// Report prints an experiment's results.
type Report struct {
	Experiment string     `arg:"" help:"Key of the experiment."`
	Wait       ResultWait `embed:""`
	JSON       bool       `xor:"format" help:"Print the result as JSON."`

	No          int           `name:"run" placeholder:"N" help:"Number of the run to report on (default: the latest run)."`
	Tolerance   time.Duration `default:"1m" placeholder:"DURATION" help:"Count events up to this long before the exposure, to allow for clock skew."`
	AfterStop   time.Duration `default:"0s" placeholder:"DURATION" help:"Count events for this long after the run stopped."`
	Conflicting bool          `help:"Include units that were assigned more than one treatment."`
	By          string        `placeholder:"DIMENSION" help:"Break down the results by an event property or a kept attribute, by unit:returning, by experiment:KEY, or by two of these, such as device,country."`
	Days        int           `placeholder:"N" help:"Break down the results by day since exposure, for this many days, to show whether an effect lasts."`
	AsOf        string        `placeholder:"TIME" help:"Count only data received by this time, such as 2026-03-13T00:00:00Z."`
	Afresh      bool          `name:"recompute" aliases:"afresh" help:"Recompute the report from all events, replace its stored result, and evaluate its interim analyses again."`

	From string `placeholder:"DATE" help:"Include only units first exposed at or after this date or time. A date range gives no verdict."`
	To   string `placeholder:"DATE" help:"Include only units first exposed before this date or time, and their events before it."`

	History bool     `help:"Show how the results developed day by day."`
	TZ      string   `name:"time-zone" placeholder:"ZONE" aliases:"tz" help:"With --history, --from, --to or --as-of: time zone for dates and times, such as Europe/Berlin (default: UTC)."`
	Metric  []string `placeholder:"KEY" help:"With --history: show only these metrics."`
	CSV     bool     `name:"csv" xor:"format" help:"With --history: print CSV. Amounts are in minor units, such as cents."`
	Decimal bool     `help:"With --csv: print amounts as decimals, such as 19.99."`

	clientflags.Flags `envprefix:"XPD_"`
}

// Validate rejects a repeated --by, of which the parser would keep only the last value.
func (c *Report) Validate(parsed *kong.Context) error {
	var uses int
	for _, step := range parsed.Path {
		if step.Flag != nil && step.Flag.Name == "by" {
			uses++
		}
	}
	if uses > 1 {
		return errors.New("--by can be given only once: to combine two dimensions, write --by device,country")
	}
	return nil
}

// Run prints the report or its history.
func (c *Report) Run(ctx context.Context, s command.Streams) error {
	times, err := c.checkFlags()
	if err != nil {
		return err
	}
	conn, service, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	settings := content.Settings{
		Run: c.No, Tolerance: &c.Tolerance, AfterStop: c.AfterStop, Conflicting: c.Conflicting, By: c.By, Days: c.Days, AsOf: times.AsOf, Afresh: c.Afresh,
		DateRange: times.DateRange,
	}
	if c.History {
		began := time.Now()
		found, err := AwaitResult(ctx, c.Wait, s.Err, func(ctx context.Context) (content.History, error) {
			return service.Reports().History(ctx, c.Experiment, content.HistoryQuery{TimeZone: c.TZ, Metrics: c.Metric, Settings: settings})
		})
		if err != nil {
			return conn.Explain(err)
		}
		noteStoredResult(s.Err, found.GeneratedAt, found.NewerDataAt, began)
		return c.printHistory(s, found)
	}
	c.Wait.preview = func(ctx context.Context) (content.Preview, error) {
		return service.Reports().Preview(ctx, c.Experiment, settings)
	}
	found, err := AwaitResult(ctx, c.Wait, s.Err, func(ctx context.Context) (content.Report, error) {
		return fetchReport(ctx, service, c.Experiment, settings)
	})
	if err != nil {
		return conn.Explain(err)
	}
	return output.Print(s.Out, c.JSON, found, found.WriteText)
}

// checkFlags returns an error for flags that do not fit together, and otherwise settings with the requested times.
func (c *Report) checkFlags() (content.Settings, error) {
	parsed, err := content.ParseSettings(url.Values{"from": {c.From}, "to": {c.To}, "as_of": {c.AsOf}, "tz": {c.TZ}})
	hasRange := c.From != "" || c.To != ""
	zoneIsForHistory := c.TZ != "" && !hasRange && c.AsOf == ""
	needsHistory := zoneIsForHistory || c.Metric != nil || c.CSV
	switch {
	case needsHistory && !c.History:
		err = errors.New("--time-zone, --metric and --csv require --history")
	case c.History && (c.By != "" || c.Days != 0):
		err = errors.New("--by and --days cannot be combined with --history")
	case c.History && hasRange:
		err = errors.New("--from and --to cannot be combined with --history")
	}
	return parsed, err
}

// fetchReport returns a report. To recompute the latest run, it first deletes the run's stored results and interim analyses.
func fetchReport(ctx context.Context, service *client.Client, key string, settings content.Settings) (content.Report, error) {
	if settings.Afresh && settings.Run == 0 {
		err := service.Reports().RebuildSums(ctx, key)
		// An older node lacks this route and does the same as part of the report.
		p, ok := errors.AsType[*client.Problem](err)
		isOlderNode := ok && p.Type == client.ProblemNoRoute
		if err != nil && !isOlderNode {
			return content.Report{}, err
		}
	}
	return service.ReportWith(ctx, key, settings)
}

func (c *Report) printHistory(s command.Streams, h content.History) error {
	if c.CSV { // The other formats contain the warnings.
		for _, warning := range h.Warnings {
			display.Warn(s.Err, warning)
		}
	}
	switch {
	case c.JSON:
		return output.JSON(s.Out, h)
	case c.CSV && c.Decimal:
		return h.WriteSheet(s.Out)
	case c.CSV:
		return h.WriteCSV(s.Out)
	}
	return h.WriteText(s.Out)
}
