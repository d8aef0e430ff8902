package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/words"
)

// feedCmd writes, tries, shows and changes what loads other systems' data.
type feedCmd struct {
	List     listFeedsCmd   `cmd:"" default:"withargs" help:"Show last run, rows, rejects and next run of each."`
	New      newFeedCmd     `cmd:"" help:"Write a commented file, with a sample and a test."`
	Test     testFeedCmd    `cmd:"" help:"Run a file's test on a temporary database, without a cluster."`
	Apply    applyFeedCmd   `cmd:"" aliases:"add" help:"Make or change the feed of a file; one with a schedule runs at once."`
	Show     showFeedCmd    `cmd:"" help:"Show one with the files that it has met last."`
	Run      runFeedCmd     `cmd:"" help:"Run one now, or a range of it again."`
	Pause    pauseFeedCmd   `cmd:"" help:"Let one load nothing for now."`
	Resume   resumeFeedCmd  `cmd:"" help:"Let one go on that is paused, stopped or failing."`
	Rejects  feedRejectsCmd `cmd:"" help:"Print the lines that were left out, as CSV."`
	GiveBack giveBackCmd    `cmd:"" help:"Load rejects, as they are mended in a file or as they are."`
	Remove   removeFeedCmd  `cmd:"" help:"Forget one; its rows stay."`
}

// feeding is a command's way to the feeds.
type feeding struct {
	client.Feeds
	service
	streams
}

// onFeeds words the errors of do.
func onFeeds(c service, s streams, do func(feeding) error) error {
	way, cl, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	err = do(feeding{client.Feeds{Client: cl}, c, s})
	if p, ok := errors.AsType[*client.Problem](err); ok && slices.Contains([]int{http.StatusNotFound, http.StatusUnprocessableEntity}, p.Status) {
		return errors.New(p.Detail)
	} else if _, said := errors.AsType[exitError](err); err == nil || said {
		return err
	}
	return way.Explain(err)
}

// within gives one call its time.
func within[T any](ctx context.Context, f feeding, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	return call(ctx)
}

// print has a line for each, and what is wrong with them below.
func (f feeding) print(all []client.Feed) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(f.out, "There is no feed: xpd feed new NAME writes the file of one.")
		return err
	}
	w := tabwriter.NewWriter(f.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tSTATE\tLAST RUN\tLAST LOAD\tROWS\tREJECTS\tNEXT RUN\tTO")
	for _, e := range all {
		last, load := cmp.Or(e.LastRun, &client.FeedRun{}), cmp.Or(e.LastLoad, &client.FeedRun{})
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			e.Name, e.State, fromNow(last.Ended), fromNow(load.Ended), words.Count(load.Rows), words.Count(e.Rejects), fromNow(e.NextRun), e.To)
	}
	err := w.Flush()
	for _, e := range all {
		for _, remark := range e.Remarks() {
			fmt.Fprintf(f.out, "%s: %s\n", e.Name, printable(remark))
		}
	}
	return err
}

func fromNow(t time.Time) string {
	switch d := time.Until(t).Round(time.Second); {
	case t.IsZero():
		return "-"
	case d > 0:
		return "in " + words.Brief(d)
	case d < 0:
		return words.Brief(-d) + " ago"
	}
	return "now"
}

func sayCounts(c client.FeedCounts) string {
	text := fmt.Sprintf("%s: %s new, %s there already, %s rejected", words.Counted(c.Lines, "line"), words.Counted(c.Rows, "row"), words.Count(c.Present), words.Count(c.Rejected))
	if c.Corrected > 0 {
		text += "; the totals of " + words.Counted(c.Corrected, "order") + " replace those of an earlier file"
	}
	return text
}

func printFiles(out io.Writer, files []client.FeedFile) {
	for _, file := range slices.Backward(files) {
		fmt.Fprintf(out, "%s: %s, %s\n", printable(file.Name), file.State, sayCounts(file.FeedCounts))
		for _, remark := range file.Remarks {
			fmt.Fprintf(out, "  %s\n", printable(remark))
		}
	}
}

type listFeedsCmd struct{ service }

// Run prints a line for each.
func (c *listFeedsCmd) Run(ctx context.Context, s streams) error {
	return onFeeds(c.service, s, func(f feeding) error {
		all, err := within(ctx, f, f.List)
		if err != nil {
			return err
		} else if c.JSON {
			return printJSON(s.out, client.FeedList{Feeds: all})
		}
		return f.print(all)
	})
}

type namedFeed struct {
	Name string `arg:"" help:"Name of the feed."`

	service
}

func (f feeding) get(ctx context.Context, name string) (client.Feed, error) {
	return within(ctx, f, func(ctx context.Context) (client.Feed, error) { return f.Get(ctx, name) })
}

type showFeedCmd struct {
	namedFeed

	Text bool `help:"Print its file alone."`
}

// Run prints one.
func (c *showFeedCmd) Run(ctx context.Context, s streams) error {
	return onFeeds(c.service, s, func(f feeding) error {
		e, err := f.get(ctx, c.Name)
		switch {
		case err != nil:
			return err
		case c.JSON:
			return printJSON(s.out, e)
		case c.Text:
			_, err := io.WriteString(s.out, e.Text)
			return err
		}
		fmt.Fprintf(s.out, "From %s, %s\n", printable(e.From), e.Schedule)
		printFiles(s.out, e.Files)
		return f.print([]client.Feed{e})
	})
}

// waiting is the flag of commands that ask for a run.
type waiting struct {
	NoWait bool `help:"Do not wait for the run."`
}

// change makes a call, and waits for the run that it may have asked for. Exit code 3 says that it had rejects.
func (f feeding) change(ctx context.Context, w waiting, call func(context.Context) (client.Feed, error)) error {
	e, err := within(ctx, f, call)
	if err != nil {
		return err
	}
	waits := !w.NoWait && e.Asked > e.Answered && e.State != "paused"
	if waits {
		if e, err = f.await(ctx, e); err != nil {
			return err
		}
	}
	run := cmp.Or(e.LastRun, &client.FeedRun{})
	if f.JSON {
		err = printJSON(f.out, e)
	} else {
		if waits {
			printFiles(f.out, slices.DeleteFunc(e.Files, func(file client.FeedFile) bool { return file.Began.Before(run.Began) }))
			fmt.Fprintf(f.out, "%s, %s\n", words.Counted(run.Files, "file"), sayCounts(run.FeedCounts))
		}
		err = f.print([]client.Feed{e})
	}
	switch {
	case err != nil || !waits:
		return err
	case run.Error != "" || e.State == "paused":
		return exitError{1}
	case run.Rejected > 0:
		return exitError{3}
	}
	return nil
}

func (f feeding) await(ctx context.Context, e client.Feed) (client.Feed, error) {
	var line bar
	defer line.erase(f.err)
	name, asked, said := e.Name, e.Asked, time.Now()
	err := poll.Until(ctx, 100*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
		if e, err = f.get(ctx, name); err != nil || e.Answered >= asked || e.State == "paused" {
			return true, err
		}
		text := name + ": waits for its turn"
		if e.Running != nil {
			text = fmt.Sprintf("%s: %s %s", name, printable(e.Running.File), sayCounts(e.Running.FeedCounts))
		}
		if isTerminal(f.err) {
			line.draw(f.err, text, 0, 0)
		} else if time.Since(said) >= progressEvery {
			said = time.Now()
			fmt.Fprintln(f.err, text)
		}
		return false, nil
	})
	return e, err
}

type runFeedCmd struct {
	namedFeed
	waiting

	From string `placeholder:"TIME" help:"Load again what was changed at the source since: 2026-12-01 (in UTC), '2026-12-01 14:05+01:00', or 36h ago as 36h."`
	To   string `placeholder:"TIME" help:"And before this."`
}

// Run asks for a run.
func (c *runFeedCmd) Run(ctx context.Context, s streams) error {
	from, errFrom := momentOf("--from", c.From)
	to, errTo := momentOf("--to", c.To)
	if err := cmp.Or(errFrom, errTo); err != nil {
		return err
	}
	return onFeeds(c.service, s, func(f feeding) error {
		return f.change(ctx, c.waiting, func(ctx context.Context) (client.Feed, error) {
			return f.Run(ctx, c.Name, client.FeedRange{From: *cmp.Or(from, &time.Time{}), To: *cmp.Or(to, &time.Time{})})
		})
	})
}

type pauseFeedCmd struct{ namedFeed }

// Run pauses it.
func (c *pauseFeedCmd) Run(ctx context.Context, s streams) error {
	return onFeeds(c.service, s, func(f feeding) error {
		return f.change(ctx, waiting{true}, func(ctx context.Context) (client.Feed, error) { return f.Pause(ctx, c.Name) })
	})
}

type resumeFeedCmd struct {
	namedFeed
	waiting

	Skip bool `help:"Pass over the file at which it has failed, until that changes."`
}

// Run lets it go on.
func (c *resumeFeedCmd) Run(ctx context.Context, s streams) error {
	return onFeeds(c.service, s, func(f feeding) error {
		return f.change(ctx, c.waiting, func(ctx context.Context) (client.Feed, error) {
			return f.Resume(ctx, c.Name, client.FeedResumption{Skip: c.Skip})
		})
	})
}

type removeFeedCmd struct{ namedFeed }

// Run forgets it. The route takes a name that there is not, as it may be asked twice: a typing error is told here.
func (c *removeFeedCmd) Run(ctx context.Context, s streams) error {
	return onFeeds(c.service, s, func(f feeding) error {
		e, err := within(ctx, f, func(ctx context.Context) (client.Feed, error) {
			e, err := f.Get(ctx, c.Name)
			if err != nil {
				return e, err
			}
			return e, f.Remove(ctx, c.Name)
		})
		if err != nil {
			return err
		} else if c.JSON {
			return printJSON(s.out, e)
		}
		_, err = fmt.Fprintf(s.out, "%s is removed, with %s. What it has loaded stays in %s.\n", e.Name, words.Counted(e.Rejects, "reject"), e.To)
		return err
	})
}
