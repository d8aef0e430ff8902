package importcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/archivecmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/months"
)

// importArchivedCmd restores the events that xpd archive has moved to files.
type importArchivedCmd struct {
	Files   []string      `arg:"" placeholder:"PATH" help:"Files written by xpd archive."`
	Timeout time.Duration `default:"2m" placeholder:"DURATION" help:"Maximum time to retry a batch."`
	JSON    bool          `help:"Print the result as JSON."`

	clientflags.Flags `envprefix:"XPD_"`
}

// These limits cap the size of one restore request.
const (
	maxRestoredRows  = 5000
	maxRestoredBytes = 900_000 // size as JSON
)

// Run stores the events of all files. It is idempotent.
func (c *importArchivedCmd) Run(ctx context.Context, s command.Streams) error {
	conn, service, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	b := restorer{service: service.OldEvents(), timeout: c.Timeout, progress: newProgress(s.Err, "events")}
	for _, file := range c.Files {
		err := months.Read(file, func(r months.Row) error { return b.add(ctx, r) })
		if err == nil {
			err = b.send(ctx)
		}
		if err != nil {
			b.progress.end()
			if !b.sendFailed { // The file is at fault, so another attempt would fail too.
				return err
			}
			return fmt.Errorf("%w\nRun the same command again to continue", conn.Explain(err))
		}
	}
	b.progress.end()
	defer b.printNotes(ctx, s.Err)
	return output.Printf(s.Out, c.JSON, b.done, "%s events restored, %s already existed\n",
		display.FormatThousands(int64(b.done.Inserted)), display.FormatThousands(int64(b.done.Present)))
}

// restorer sends archived events to the service in batches.
type restorer struct {
	service  client.OldEvents
	timeout  time.Duration
	progress *progress

	rows  []months.Row    // the batch that has not been sent yet
	bytes int             // size of rows as JSON
	done  months.Restored // totals of the batches sent so far

	sendFailed bool // the service did not store a batch
}

// printNotes reports the skipped events, and the months that are still incomplete.
func (b *restorer) printNotes(ctx context.Context, w io.Writer) {
	if b.done.Erased > 0 {
		fmt.Fprintf(w, "note: skipped %s of erased users; the stopped experiments of those users keep their final results\n", words.CountNoun(b.done.Erased, "event"))
	}
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	if r, err := b.service.Retention(ctx); err == nil && len(r.IncompleteMonths) > 0 { // The restore has succeeded even if this request fails.
		fmt.Fprintln(w, "note: there are still", archivecmd.DescribeIncompleteMonths(r))
	}
}

// add appends an event to the batch. If the batch has no space for the event, add first sends the batch.
func (b *restorer) add(ctx context.Context, r months.Row) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if len(b.rows) == maxRestoredRows || b.bytes+len(text) > maxRestoredBytes {
		if err := b.send(ctx); err != nil {
			return err
		}
	}
	b.rows, b.bytes = append(b.rows, slices.Clone(r)), b.bytes+len(text)+1
	return nil
}

// send stores the batch, empties it, and updates the totals and the progress display.
func (b *restorer) send(ctx context.Context) error {
	if len(b.rows) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	restored, err := b.service.Restore(ctx, b.rows)
	if err != nil {
		b.sendFailed = true
		return err
	}
	b.done.Inserted += restored.Inserted
	b.done.Present += restored.Present
	b.done.Erased += restored.Erased
	b.rows, b.bytes = b.rows[:0], 0
	b.progress.show(csvimport.Progress{Result: csvimport.Result{Lines: int64(b.done.Inserted + b.done.Present + b.done.Erased)}})
	return nil
}
