package feedcmd

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/words"
)

// awaitRun waits for the requested run of the feed e, and returns the feed's latest status. If the user has set --timeout and
// that time passes, awaitRun prints a message and returns exit code 1. The run then continues in the cluster.
func (f feedSession) awaitRun(ctx context.Context, limit command.WaitLimit, e client.Feed) (latest client.Feed, err error) {
	timedOut, err := limit.Wait(ctx, f.Timeout, func(ctx context.Context) (err error) {
		latest, err = f.pollRun(ctx, e)
		return err
	})
	if !timedOut {
		return latest, err
	}
	fmt.Fprintf(f.Err, "The run of feed %s did not finish within --timeout (%s), and continues in the cluster.\n"+
		"xpd feed show %[1]s shows its progress, and xpd feed pause %[1]s stops it.\n", e.Name, words.PreciseDuration(f.Timeout))
	return latest, command.ExitError{Code: 1}
}

// describeRunProgress returns the number of pages that the run has fetched from its source or, once the run has stored
// rows, the current file and the row counts.
func describeRunProgress(run *client.FeedRun) string {
	if pages := run.DescribePages(); pages != "" {
		return pages
	}
	return output.OneLine(run.File) + " " + formatFeedCounts(run.FeedCounts)
}
