package main

import (
	"context"
	"errors"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/report/content"
)

// reportCmd prints an experiment's results.
type reportCmd struct {
	Experiment string        `arg:"" help:"Key of the experiment."`
	Timeout    time.Duration `default:"1m" help:"Give up after this long."`
	JSON       bool          `xor:"format" help:"Print JSON for scripts."`

	No          int           `name:"run" placeholder:"N" help:"An earlier run, by its number (default: the latest)."`
	Tolerance   time.Duration `default:"1m" help:"Count events that are up to this much earlier than the exposure: clocks differ."`
	AfterStop   time.Duration `default:"0s" help:"Count events for this long after the run was stopped."`
	Conflicting bool          `help:"Count units that were seen in two treatments, too."`
	By          string        `help:"Tell units apart by this property of their events, such as device."`
	Days        int           `help:"Show apart what units did on each of so many days after their exposure: does an effect last?"`
	AsOf        *time.Time    `placeholder:"2026-03-13T00:00:00Z" help:"Count only what had been received by then."`
	Afresh      bool          `help:"Recompute the report from all events, rebuild its incremental aggregates, and evaluate its interim analyses again."`

	History bool     `help:"Show how the results came about, day by day."`
	TZ      string   `name:"tz" placeholder:"ZONE" help:"With --history: time zone of the days, such as Europe/Berlin (default: UTC)."`
	Metric  []string `placeholder:"KEY" help:"With --history: only these metrics."`
	CSV     bool     `name:"csv" xor:"format" help:"With --history: print CSV for spreadsheets; amounts are in minor units, such as cents."`
	Decimal bool     `help:"With --csv: amounts as in the text, such as 19.99."`

	clientflags.Flags `envprefix:"XPD_"`
}

// Run prints the report or its history.
func (c *reportCmd) Run(ctx context.Context, s streams) error {
	if !c.History && (c.TZ != "" || c.Metric != nil || c.CSV) {
		return errors.New("--tz, --metric and --csv need --history")
	}
	if c.History && (c.By != "" || c.Days != 0 || c.Afresh) {
		return errors.New("--by, --days and --afresh are for the report alone, not for its --history")
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	conn, service, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	settings := content.Settings{
		Run: c.No, Tolerance: &c.Tolerance, AfterStop: c.AfterStop, Conflicting: c.Conflicting, By: c.By, Days: c.Days, AsOf: c.AsOf, Afresh: c.Afresh,
	}
	if c.History {
		found, err := service.Reports().History(ctx, c.Experiment, content.HistoryQuery{TimeZone: c.TZ, Metrics: c.Metric, Settings: settings})
		if err != nil {
			return conn.Explain(err)
		}
		return c.printHistory(s, found)
	}
	if c.Afresh && c.No == 0 { // The aggregates of earlier runs are frozen.
		err := service.Reports().RebuildSums(ctx, c.Experiment)
		// An older node lacks this route and rebuilds the aggregates as part of the report.
		if p, ok := errors.AsType[*client.Problem](err); err != nil && (!ok || p.Type != client.ProblemNoRoute) {
			return conn.Explain(err)
		}
	}
	found, err := service.ReportWith(ctx, c.Experiment, settings)
	if err != nil {
		return conn.Explain(err)
	}
	return output.Print(s.out, c.JSON, found, found.WriteText)
}

func (c *reportCmd) printHistory(s streams, h content.History) error {
	switch {
	case c.JSON:
		return output.JSON(s.out, h)
	case c.CSV && c.Decimal:
		return h.WriteSheet(s.out)
	case c.CSV:
		return h.WriteCSV(s.out)
	}
	return h.WriteText(s.out)
}
