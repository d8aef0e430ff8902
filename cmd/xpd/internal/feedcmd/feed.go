package feedcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/words"
)

// Feed groups the commands that create, test and manage feeds, which are scheduled imports.
type Feed struct {
	List     listFeedsCmd    `cmd:"" default:"withargs" help:"List feeds with their last run, row counts and next run."`
	New      initFeedCmd     `cmd:"" name:"init" aliases:"new" help:"Write a commented feed file with sample data and a test."`
	Test     testFeedCmd     `cmd:"" help:"Test a feed file on a temporary database, without a cluster."`
	Apply    applyFeedCmd    `cmd:"" aliases:"create,add" help:"Create or update a feed from a file." detail:"A feed with a schedule runs immediately."`
	Show     showFeedCmd     `cmd:"" help:"Show a feed and its most recent source files."`
	Run      runFeedCmd      `cmd:"" help:"Run a feed now, reload a time range, or compare its orders."`
	Pause    pauseFeedCmd    `cmd:"" help:"Pause a feed."`
	Resume   resumeFeedCmd   `cmd:"" help:"Resume a paused, stopped or failing feed."`
	Rejects  feedRejectsCmd  `cmd:"" help:"Print a feed's rejected rows as CSV."`
	GiveBack retryRejectsCmd `cmd:"" name:"retry" aliases:"give-back" help:"Retry a feed's rejected rows."`
	Remove   deleteFeedCmd   `cmd:"" name:"delete" aliases:"remove" help:"Delete a feed. The imported rows stay."`
}

// feedSession bundles the API client, flags and streams of a feed command.
type feedSession struct {
	client.Feeds
	command.ServiceFlags
	command.Streams
}

// withFeeds calls do with a feedSession, and converts API errors to messages for the user.
func withFeeds(c command.ServiceFlags, s command.Streams, do func(feedSession) error) error {
	conn, cl, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	err = do(feedSession{cl.Feeds(), c, s})
	if p, ok := errors.AsType[*client.Problem](err); ok && slices.Contains([]int{http.StatusNotFound, http.StatusUnprocessableEntity}, p.Status) {
		return errors.New(p.Detail)
	} else if _, reported := errors.AsType[command.ExitError](err); err == nil || reported {
		return err
	}
	return conn.Explain(err)
}

// callWithTimeout limits a single API call to --timeout.
func callWithTimeout[T any](ctx context.Context, f feedSession, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	return call(ctx)
}

// feedTable has a row for each feed, and notes about their problems.
func feedTable(feeds ...client.Feed) *output.Table {
	t := output.NewTable("NAME", "STATE", "LAST RUN", "LAST LOAD", "ROWS", "REJECTS", "NEXT RUN", "DESTINATION")
	t.IfEmpty = "No feeds exist. Run xpd feed init NAME to write a feed file."
	for _, e := range feeds {
		last, load := cmp.Or(e.LastRun, &client.FeedRun{}), cmp.Or(e.LastLoad, &client.FeedRun{})
		t.AddRow(e.Name, e.State, display.FormatRelativeTime(last.Ended), display.FormatRelativeTime(load.Ended),
			words.Count(load.Rows), words.Count(e.Rejects), display.FormatRelativeTime(e.NextRun), e.To)
		t.AddNotes(e.Name, e.Remarks()...)
	}
	return t
}

func formatFeedCounts(c client.FeedCounts) string {
	text := fmt.Sprintf("%s: %s new, %s already stored, %s rejected",
		words.CountNoun(c.Lines, "line"), words.CountNoun(c.Rows, "row"), words.Count(c.Present), words.Count(c.Rejected))
	if c.Corrected > 0 {
		text += "; corrected the total of " + words.CountNoun(c.Corrected, "order")
	}
	if c.Moved > 0 {
		text += "; corrected the buyer of " + words.CountNoun(c.Moved, "order")
	}
	return text
}

// printFiles prints the state, the row counts and the warnings (Remarks) of a feed's source files, in reverse order.
func printFiles(out io.Writer, files []client.FeedFile) {
	for _, file := range slices.Backward(files) {
		fmt.Fprintf(out, "%s: %s, %s\n", output.OneLine(file.Name), file.State, formatFeedCounts(file.FeedCounts))
		for _, note := range file.Remarks {
			fmt.Fprintf(out, "  %s\n", output.OneLine(note))
		}
	}
}

// printRun prints the files that a run has loaded, and the run's totals.
func printRun(out io.Writer, run client.FeedRun, files []client.FeedFile) {
	printFiles(out, slices.DeleteFunc(files, func(file client.FeedFile) bool { return file.Began.Before(run.Began) }))
	text := words.CountNoun(run.Files, "file") + ", " + formatFeedCounts(run.FeedCounts)
	if run.Removed > 0 {
		text += "; removed " + words.CountNoun(run.Removed, "row") + " of the previous snapshot"
	}
	fmt.Fprintln(out, text)
}

type listFeedsCmd struct{ command.ServiceFlags }

// Run lists the feeds.
func (c *listFeedsCmd) Run(ctx context.Context, s command.Streams) error {
	return withFeeds(c.ServiceFlags, s, func(f feedSession) error {
		feeds, err := callWithTimeout(ctx, f, f.List)
		if err != nil {
			return err
		}
		return output.Print(s.Out, c.JSON, client.FeedList{Feeds: feeds}, feedTable(feeds...).Write)
	})
}

// namedFeed holds the argument and the flags that all commands for one feed share.
type namedFeed struct {
	Name string `arg:"" help:"Name of the feed."`

	command.ServiceFlags
}

func (f feedSession) get(ctx context.Context, name string) (client.Feed, error) {
	return callWithTimeout(ctx, f, func(ctx context.Context) (client.Feed, error) { return f.Get(ctx, name) })
}

type showFeedCmd struct {
	namedFeed

	Text bool `help:"Print only the feed's definition file."`
}

// Run prints the status of a feed, or its definition with --text.
func (c *showFeedCmd) Run(ctx context.Context, s command.Streams) error {
	return withFeeds(c.ServiceFlags, s, func(f feedSession) error {
		e, err := f.get(ctx, c.Name)
		switch {
		case err != nil:
			return err
		case c.JSON:
			return output.JSON(s.Out, e)
		case c.Text:
			_, err := io.WriteString(s.Out, e.Text)
			return err
		}
		fmt.Fprintf(s.Out, "Source: %s, %s\n", output.OneLine(e.From), e.Schedule)
		if e.Cursor != "" {
			fmt.Fprintln(s.Out, "Cursor:", output.OneLine(e.Cursor))
		}
		printFiles(s.Out, e.Files)
		return feedTable(e).Write(s.Out)
	})
}

// callAndWait makes an API call, waits for the run that the call may have requested, and prints the feed. The exit code
// is 1 if the run failed or was paused, and 3 if the run rejected lines.
func (f feedSession) callAndWait(ctx context.Context, w command.WaitFlags, call func(context.Context) (client.Feed, error)) error {
	e, err := callWithTimeout(ctx, f, call)
	if err != nil {
		return err
	}
	runPending := e.Asked > e.Answered // Asked counts the requested runs, and Answered those that have finished.
	waits := !w.NoWait && runPending && e.State != "paused"
	if waits {
		if e, err = f.awaitRun(ctx, w.WaitLimit, e); err != nil {
			return err
		}
	}
	run := cmp.Or(e.LastRun, &client.FeedRun{})
	err = output.Print(f.Out, f.JSON, e, func(out io.Writer) error {
		if waits {
			printRun(out, *run, e.Files)
		}
		return feedTable(e).Write(out)
	})
	switch {
	case err != nil || !waits:
		return err
	case run.Error != "" || e.State == "paused":
		return command.ExitError{Code: 1}
	case run.Rejected > 0:
		return command.ExitError{Code: command.ExitRejected}
	}
	return nil
}

// pollRun shows the feed's progress until all runs that were requested so far have finished, or the feed is paused.
func (f feedSession) pollRun(ctx context.Context, e client.Feed) (client.Feed, error) {
	var bar display.ProgressBar
	defer bar.Erase(f.Err)
	name, requestedRuns, lastPrinted := e.Name, e.Asked, time.Now()
	err := poll.Until(ctx, 100*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
		if e, err = f.get(ctx, name); err != nil || e.Answered >= requestedRuns || e.State == "paused" {
			return true, err
		}
		text := name + ": queued"
		if e.Running != nil {
			text = name + ": " + describeRunProgress(e.Running)
		}
		if display.IsTerminal(f.Err) {
			bar.Draw(f.Err, text, 0, 0)
		} else if time.Since(lastPrinted) >= display.ProgressInterval {
			lastPrinted = time.Now()
			fmt.Fprintln(f.Err, text)
		}
		return false, nil
	})
	return e, err
}

type runFeedCmd struct {
	namedFeed
	command.WaitFlags

	From string `placeholder:"TIME" help:"Reload the rows that changed at the source since this time: a UTC date (2026-12-01), a timestamp ('2026-12-01 14:05+01:00') or an age (36h)."`
	To   string `placeholder:"TIME" help:"Reload only the rows that changed before this time. Takes the same formats as --from."`

	DryRun bool `help:"Load nothing, and list the orders that differ between the feed's PostgreSQL query and xpd. The exit code is 2 if any order differs or is invalid."`
	Limit  int  `default:"20" placeholder:"N" help:"Number of different orders that --dry-run lists, up to 10,000."`
}

// Run requests a run of the feed.
func (c *runFeedCmd) Run(ctx context.Context, s command.Streams) error {
	if c.DryRun {
		return withFeeds(c.ServiceFlags, s, func(f feedSession) error { return c.compareOrders(ctx, f) })
	}
	from, errFrom := command.ParseTimeFlag("--from", c.From)
	to, errTo := command.ParseTimeFlag("--to", c.To)
	if err := cmp.Or(errFrom, errTo); err != nil {
		return err
	}
	return withFeeds(c.ServiceFlags, s, func(f feedSession) error {
		return f.callAndWait(ctx, c.WaitFlags, func(ctx context.Context) (client.Feed, error) {
			return f.Run(ctx, c.Name, client.FeedRange{From: *cmp.Or(from, &time.Time{}), To: *cmp.Or(to, &time.Time{})})
		})
	})
}

type pauseFeedCmd struct{ namedFeed }

// Run pauses the feed.
func (c *pauseFeedCmd) Run(ctx context.Context, s command.Streams) error {
	return withFeeds(c.ServiceFlags, s, func(f feedSession) error {
		return f.callAndWait(ctx, command.WaitFlags{NoWait: true}, func(ctx context.Context) (client.Feed, error) { return f.Pause(ctx, c.Name) })
	})
}

type resumeFeedCmd struct {
	namedFeed
	command.WaitFlags

	Skip bool `help:"Skip the source file that failed, until that file changes."`
}

// Run resumes the feed.
func (c *resumeFeedCmd) Run(ctx context.Context, s command.Streams) error {
	return withFeeds(c.ServiceFlags, s, func(f feedSession) error {
		return f.callAndWait(ctx, c.WaitFlags, func(ctx context.Context) (client.Feed, error) {
			return f.Resume(ctx, c.Name, client.FeedResumption{Skip: c.Skip})
		})
	})
}

type deleteFeedCmd struct {
	namedFeed
	command.ChangeFlags
}

// Run deletes the feed. It fetches the feed first to report a mistyped name, because the API's deletion is idempotent
// and accepts unknown names.
func (c *deleteFeedCmd) Run(ctx context.Context, s command.Streams) error {
	return withFeeds(c.ServiceFlags, s, func(f feedSession) error {
		e, err := callWithTimeout(ctx, f, func(ctx context.Context) (client.Feed, error) {
			e, err := f.Get(ctx, c.Name)
			if err != nil || c.DryRun {
				return e, err
			}
			return e, f.Remove(ctx, c.Name)
		})
		if err != nil {
			return err
		}
		if c.DryRun {
			return output.DryRun(s.Out, c.JSON, fmt.Sprintf("delete the feed %s and its %s", e.Name, words.CountNoun(e.Rejects, "rejected row")))
		}
		return output.Printf(s.Out, c.JSON, e, "Deleted feed %s and its %s. The imported rows stay in %s.\n", e.Name, words.CountNoun(e.Rejects, "rejected row"), e.To)
	})
}
