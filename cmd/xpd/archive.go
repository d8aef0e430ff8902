package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/report/months"
)

// archiveCmd moves old events out of the database.
type archiveCmd struct {
	Folder  string        `arg:"" placeholder:"PATH" optional:"" help:"Directory for the archive files. xpd writes one file per month."`
	Sink    string        `placeholder:"NAME" help:"Remove events only after xpd has verified that this sink stores them. Without a directory, xpd writes no files."`
	Before  string        `required:"" placeholder:"MONTH" help:"Archive the events from before this month (UTC), such as 2026-06."`
	Yes     bool          `short:"y" help:"Remove the archived events from the database without a confirmation prompt."`
	DryRun  bool          `help:"Show which months have events and which experiments need those events, without changing anything."`
	Timeout time.Duration `default:"2m" placeholder:"DURATION" help:"Maximum time to retry a failing step."`
	JSON    bool          `help:"Print the result as JSON. Events are then removed only with --yes."`

	AllowUnverified bool `help:"Remove events although xpd cannot read them back from the sink: Kafka, a webhook, or S3 without read access. This can lose data."`

	clientflags.Flags `envprefix:"XPD_"`
}

// archiveResult describes what the command did or, in a dry run, would do.
type archiveResult struct {
	Months      []savedMonth  `json:"months"`
	Experiments []months.Need `json:"experiments,omitempty"` // experiments that need the events
	Removed     int64         `json:"removed"`               // number of events removed
}

// maxRounds limits the retries when new events arrive for the months that are being archived.
const maxRounds = 5

// Run saves the old events and then, after a confirmation, removes the saved events from the database.
func (c *archiveCmd) Run(ctx context.Context, s streams) error {
	if _, err := months.Parse(c.Before); err != nil {
		return fmt.Errorf("--before %w", err)
	}
	if c.Folder == "" && c.Sink == "" {
		return errors.New("say where the events stay: a folder for files, or --sink NAME")
	}
	conn, service, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	m := &archiver{
		service: service.OldEvents(), before: c.Before, timeout: c.Timeout, stderr: s.err, sink: c.Sink, allowUnverified: c.AllowUnverified,
		files: archiveDir{path: c.Folder, tallies: map[string]months.Tally{}, written: map[string]months.Tally{}},
	}
	if c.DryRun {
		return conn.Explain(c.preview(ctx, s.out, m))
	}
	if err := m.checkSinkKind(ctx); err != nil {
		return conn.Explain(err)
	}
	if err := m.checkNotNeeded(ctx); err != nil {
		return conn.Explain(err)
	}
	done := archiveResult{Months: []savedMonth{}}
	if err := c.move(ctx, s, m, &done); err != nil {
		return fmt.Errorf("%w\nno event is lost, and the same command goes on", conn.Explain(err))
	}
	if c.JSON {
		return output.JSON(s.out, done)
	}
	return nil
}

func (c *archiveCmd) move(ctx context.Context, s streams, m *archiver, done *archiveResult) error {
	for round := range maxRounds {
		saved, err := m.save(ctx)
		if err != nil {
			return err
		}
		if len(saved) == 0 {
			return c.printSummary(s.out, done)
		}
		done.Months = append(done.Months, saved...)
		if round > 0 {
			fmt.Fprintln(m.stderr, "these came in meanwhile, or were changed:")
		}
		if !c.JSON {
			if err := printMonths(s.out, saved); err != nil {
				return err
			}
		}
		switch {
		case c.Yes || round > 0:
		case c.JSON:
			return nil
		case !confirm(s, "Remove them from the database?"):
			_, err := fmt.Fprintln(s.out, "nothing was removed")
			return err
		}
		if err := m.preserveAggregates(ctx, saved); err != nil {
			return err
		}
		removed, err := m.remove(ctx)
		done.Removed += removed
		if err != nil {
			return err
		}
	}
	return errors.New("events keep coming in for these months")
}

func (c *archiveCmd) printSummary(out io.Writer, done *archiveResult) error {
	if c.JSON {
		return nil
	}
	text := "there are no events from before " + c.Before
	if len(done.Months) > 0 {
		text = formatThousands(done.Removed) + " events were removed from the database"
	}
	_, err := fmt.Fprintln(out, text)
	return err
}

// preview prints the months that have events, and the experiments that need those events.
func (c *archiveCmd) preview(ctx context.Context, out io.Writer, m *archiver) error {
	if err := m.scan(ctx); err != nil {
		return err
	}
	found := archiveResult{Months: []savedMonth{}, Experiments: m.plan.Experiments}
	for _, month := range m.monthTotals() {
		found.Months = append(found.Months, savedMonth{Month: month})
	}
	if c.JSON {
		return output.JSON(out, found)
	}
	if len(found.Months) == 0 {
		return c.printSummary(out, &archiveResult{})
	}
	if err := printMonths(out, found.Months); err != nil {
		return err
	}
	for _, n := range found.Experiments {
		text := n.Do
		if text == "" {
			text = "is stopped: its report goes on from sums that are kept, and can no more be made in other ways"
		}
		fmt.Fprintf(out, "%s %s\n", n.Experiment, text)
	}
	return nil
}

// savedMonth is a month and the file or sink that stores its events.
type savedMonth struct {
	months.Month

	File  string `json:"file,omitempty"`
	Bytes int64  `json:"bytes,omitempty"`
	Sink  string `json:"sink,omitempty"` // name of the sink that stores the events
}

func printMonths(out io.Writer, all []savedMonth) error {
	t := output.Table{Gap: 3}
	for _, m := range all {
		row := []any{m.Month.Month, formatThousands(m.Events) + " events"}
		if m.File != "" {
			row = append(row, m.File, "checked, "+sizeText(m.Bytes))
		}
		if m.Sink != "" {
			row = append(row, "in sink "+m.Sink)
		}
		t.AddRow(row...)
	}
	return t.Write(out)
}

func sizeText(n int64) string {
	const kilo, mega = 1000, 1000 * 1000
	if n < mega {
		return fmt.Sprintf("%d kB", (n+kilo-1)/kilo)
	}
	return fmt.Sprintf("%s MB", formatThousands((n+mega/2)/mega))
}
