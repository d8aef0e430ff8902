package archivecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/months"
)

// Archive moves old events out of the database.
type Archive struct {
	Folder  string        `arg:"" placeholder:"PATH" optional:"" help:"Directory for the archive files. xpd writes one file per month."`
	Sink    string        `placeholder:"NAME" help:"Remove events only after xpd has verified that this sink stores them. Without a directory, xpd writes no files."`
	Before  string        `required:"" placeholder:"MONTH" help:"Archive the events from before this month (UTC), such as 2026-06."`
	Yes     bool          `short:"y" help:"Remove the archived events from the database without a confirmation prompt."`
	DryRun  bool          `help:"Show the numbers of events, the affected experiments and what could no longer be computed, without changing anything."`
	Timeout time.Duration `default:"2m" placeholder:"DURATION" help:"Maximum time to retry a failing step."`
	JSON    bool          `help:"Print the result as JSON. Events are then removed only with --yes."`

	AllowUnverified bool `help:"Remove events although xpd cannot read them back from the sink: Kafka, a webhook, or S3 without read access. This can lose data."`

	clientflags.Flags `envprefix:"XPD_"`
}

// archiveResult describes what the command did.
type archiveResult struct {
	Months     []savedMonth `json:"months"`
	Removed    int64        `json:"removed"`               // number of events removed
	FreedBytes int64        `json:"freed_bytes,omitempty"` // the size of the partitions that were dropped
}

// maxArchiveRounds limits the retries when new events arrive for the months that are being archived.
const maxArchiveRounds = 5

// Run saves the old events and then, after a confirmation, removes the saved events from the database.
func (c *Archive) Run(ctx context.Context, s command.Streams) error {
	if _, err := months.Parse(c.Before); err != nil {
		return fmt.Errorf("--before %w", err)
	}
	if c.Folder == "" && c.Sink == "" {
		return errors.New("no destination for the archived events: specify a directory or --sink NAME")
	}
	conn, service, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	mover := &archiver{
		service: service.OldEvents(), before: c.Before, timeout: c.Timeout, stderr: s.Err, sink: c.Sink, allowUnverified: c.AllowUnverified,
		files: archiveDir{path: c.Folder, tallies: map[string]months.Tally{}, written: map[string]months.Tally{}},
	}
	if c.DryRun {
		return conn.Explain(c.preview(ctx, s.Out, mover))
	}
	if err := mover.checkSinkKind(ctx); err != nil {
		return conn.Explain(err)
	}
	if err := mover.checkNotNeeded(ctx); err != nil {
		return conn.Explain(err)
	}
	result := archiveResult{Months: []savedMonth{}}
	if err := c.moveEvents(ctx, s, mover, &result); err != nil {
		return fmt.Errorf("%w\nNo events were lost. Run the same command again to continue", conn.Explain(err))
	}
	if c.JSON {
		return output.JSON(s.Out, result)
	}
	return nil
}

// moveEvents saves and removes events in rounds until no old events remain, and records the progress in result. Only the
// first round asks for confirmation.
func (c *Archive) moveEvents(ctx context.Context, s command.Streams, mover *archiver, result *archiveResult) error {
	for round := range maxArchiveRounds {
		saved, err := mover.save(ctx)
		if err != nil {
			return err
		}
		if len(saved) == 0 {
			result.FreedBytes = mover.reclaim(ctx)
			return c.printSummary(s.Out, result)
		}
		result.Months = append(result.Months, saved...)
		if round > 0 {
			fmt.Fprintln(mover.stderr, "more events arrived or changed during archiving:")
		}
		if !c.JSON {
			if err := printMonths(s.Out, saved); err != nil {
				return err
			}
		}
		switch {
		case c.Yes || round > 0:
		case c.JSON: // --json never prompts, so the events stay in the database without --yes.
			return nil
		case !command.Confirm(s, "Remove these events from the database?"):
			_, err := fmt.Fprintln(s.Out, "no events were removed")
			return err
		}
		if err := mover.saveFinalResults(ctx, saved); err != nil {
			return err
		}
		removed, err := mover.remove(ctx)
		result.Removed += removed
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("events from before %s are still arriving or changing after %d attempts", c.Before, maxArchiveRounds)
}

func (c *Archive) printSummary(out io.Writer, result *archiveResult) error {
	if c.JSON {
		return nil
	}
	text := "the database has no events from before " + c.Before
	if len(result.Months) > 0 {
		text = display.FormatThousands(result.Removed) + " events were removed from the database"
	}
	if result.FreedBytes > 0 {
		text += ", which freed " + words.Size(result.FreedBytes) + " on each node"
	}
	_, err := fmt.Fprintln(out, text)
	return err
}

// preview prints the months that have events, and the effects of their removal.
func (c *Archive) preview(ctx context.Context, out io.Writer, mover *archiver) error {
	p, err := mover.preview(ctx)
	if err != nil {
		return err
	}
	if err := mover.checkSinkKind(ctx); err != nil {
		fmt.Fprintln(mover.stderr, "warning: archiving would fail:", err)
	}
	result := struct {
		removalPreview

		Removed int64 `json:"removed"`
	}{removalPreview: p}
	return output.Print(out, c.JSON, result, p.write)
}

// savedMonth is a month and the file or sink that stores its events.
// The fields File and Bytes are the path and the size of the archive file, if the events were written to a file.
type savedMonth struct {
	months.Month

	File  string `json:"file,omitempty"`
	Bytes int64  `json:"bytes,omitempty"`
	Sink  string `json:"sink,omitempty"` // name of the sink that stores the events
}

func printMonths(out io.Writer, saved []savedMonth) error {
	t := output.Table{Gap: 3}
	for _, month := range saved {
		row := []any{month.Month.Month, display.FormatThousands(month.Events) + " events"}
		if month.File != "" {
			row = append(row, month.File, "verified, "+formatFileSize(month.Bytes))
		}
		if month.Sink != "" {
			row = append(row, "in sink "+month.Sink)
		}
		t.AddRow(row...)
	}
	return t.Write(out)
}

// formatFileSize formats a number of bytes in kB or MB.
func formatFileSize(n int64) string {
	const kilo, mega = 1000, 1000 * 1000
	if n < mega {
		return fmt.Sprintf("%d kB", (n+kilo-1)/kilo)
	}
	return fmt.Sprintf("%s MB", display.FormatThousands((n+mega/2)/mega))
}
