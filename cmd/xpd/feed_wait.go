package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/internal/words"
)

// feedWaitLimit is the part of a feed or model command that decides how long the command waits for a run or a training.
type feedWaitLimit struct {
	limited bool // The user has passed --timeout explicitly.
}

// AfterApply is a kong hook that records whether the user has passed --timeout. Only an explicit --timeout limits the wait,
// because a large load takes much longer than the flag's default, which is meant for one request.
func (l *feedWaitLimit) AfterApply(parsed *kong.Context) error { //nolint:unparam // kong requires this signature.
	l.limited = slices.ContainsFunc(parsed.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == "timeout" })
	return nil
}

// awaitRun waits for the requested run of a feed. When the time limit passes, the run continues in the cluster.
func (f feedSession) awaitRun(ctx context.Context, limit feedWaitLimit, e client.Feed) (client.Feed, error) {
	if !limit.limited {
		return f.pollRun(ctx, e)
	}
	deadline := time.Now().Add(f.Timeout)
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	latest, err := f.pollRun(limited, e)
	if err == nil || time.Now().Before(deadline) {
		return latest, err
	}
	fmt.Fprintf(f.err, "The run of feed %s did not finish within --timeout (%s), and continues in the cluster.\n"+
		"xpd feed show %[1]s shows its progress, and xpd feed pause %[1]s stops it.\n", e.Name, words.PreciseDuration(f.Timeout))
	return latest, exitError{1}
}

// describeRunProgress returns the number of pages that the run has fetched from its source or, once the run has stored
// rows, the current file and the row counts.
func describeRunProgress(run *client.FeedRun) string {
	if pages := run.DescribePages(); pages != "" {
		return pages
	}
	return output.OneLine(run.File) + " " + formatFeedCounts(run.FeedCounts)
}
