package feedcmd

import (
	"context"
	"fmt"
	"os"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/words"
)

func (f feedSession) listAllRejects(ctx context.Context, name string) ([]client.FeedReject, error) {
	rejects := []client.FeedReject{}
	for after := int64(0); ; after = rejects[len(rejects)-1].ID {
		page, err := callWithTimeout(ctx, f, func(ctx context.Context) ([]client.FeedReject, error) { return f.Rejects(ctx, name, after) })
		if err != nil || len(page) == 0 {
			return rejects, err
		}
		rejects = append(rejects, page...)
	}
}

type feedRejectsCmd struct{ namedFeed }

// Run prints all rejected rows of the feed.
func (c *feedRejectsCmd) Run(ctx context.Context, s command.Streams) error {
	return withFeeds(c.ServiceFlags, s, func(f feedSession) error {
		rejects, err := f.listAllRejects(ctx, c.Name)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(s.Out, client.FeedRejects{Rejects: rejects})
		}
		return feed.WriteRejects(s.Out, rejects)
	})
}

type retryRejectsCmd struct {
	namedFeed
	command.WaitFlags

	File  string `arg:"" optional:"" type:"existingfile" help:"Corrected output of xpd feed rejects. Omit the file to retry all rows unchanged, after you have fixed the feed."`
	Force bool   `help:"Load the rows even if IDs have lost leading zeros or digits."`
}

// readCorrected reads the corrected rows from the file that the user has named.
func (c *retryRejectsCmd) readCorrected() ([]client.FeedReject, error) {
	in, err := os.Open(c.File)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	corrected, err := feed.ReadRejects(in)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.File, err)
	} else if len(corrected) == 0 || len(corrected) > client.MaxGivenBack {
		return nil, fmt.Errorf("%s has %s with data, but a retry requires 1 to %d lines", c.File, words.CountNoun(len(corrected), "line"), client.MaxGivenBack)
	}
	return corrected, nil
}

// Run submits rejected rows for another attempt: the corrected rows in the file or, without a file, all rows unchanged.
func (c *retryRejectsCmd) Run(ctx context.Context, s command.Streams) (err error) {
	var corrected []client.FeedReject
	if c.File != "" {
		if corrected, err = c.readCorrected(); err != nil {
			return err
		}
	}
	return withFeeds(c.ServiceFlags, s, func(f feedSession) error {
		if len(corrected) > 0 && !c.Force {
			stored, err := f.listAllRejects(ctx, c.Name)
			if err != nil {
				return err
			}
			// Refuse IDs that a spreadsheet has reformatted, for example by dropping leading zeros.
			if err := feed.CheckMended(stored, corrected); err != nil {
				return fmt.Errorf("%s: %w, or pass --force to load the rows anyway", c.File, err)
			}
		}
		return f.callAndWait(ctx, c.WaitFlags, func(ctx context.Context) (client.Feed, error) {
			retry, err := f.GiveBack(ctx, c.Name, corrected) // GiveBack queues the rows for a retry, and Taken counts the queued rows.
			if err == nil && retry.Taken < max(int64(len(corrected)), 1) {
				fmt.Fprintf(s.Err, "Queued only %s for a retry. Any other rows have been loaded or deleted, or must be fixed at the source.\n"+
					"You cannot retry the rows of a file that stopped the feed, or rows without an order ID in a feed that sums lines.\n",
					words.CountNoun(retry.Taken, "rejected row"))
			}
			return retry.Feed, err
		})
	})
}
