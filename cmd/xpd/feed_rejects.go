package main

import (
	"context"
	"fmt"
	"os"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/words"
)

func (f feedSession) listAllRejects(ctx context.Context, name string) ([]client.FeedReject, error) {
	all := []client.FeedReject{}
	for after := int64(0); ; after = all[len(all)-1].ID {
		more, err := callWithTimeout(ctx, f, func(ctx context.Context) ([]client.FeedReject, error) { return f.Rejects(ctx, name, after) })
		if err != nil || len(more) == 0 {
			return all, err
		}
		all = append(all, more...)
	}
}

type feedRejectsCmd struct{ namedFeed }

// Run prints all rejected rows of the feed.
func (c *feedRejectsCmd) Run(ctx context.Context, s streams) error {
	return withFeeds(c.serviceFlags, s, func(f feedSession) error {
		all, err := f.listAllRejects(ctx, c.Name)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(s.out, client.FeedRejects{Rejects: all})
		}
		return feed.WriteRejects(s.out, all)
	})
}

type retryRejectsCmd struct {
	namedFeed
	waitFlags

	File  string `arg:"" optional:"" type:"existingfile" help:"Corrected output of xpd feed rejects. Omit the file to retry all rows unchanged, after you have fixed the feed."`
	Force bool   `help:"Load the rows even if IDs have lost leading zeros or digits."`
}

func (c *retryRejectsCmd) readCorrected() ([]client.FeedReject, error) {
	in, err := os.Open(c.File)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	mended, err := feed.ReadRejects(in)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.File, err)
	} else if len(mended) == 0 || len(mended) > client.MaxGivenBack {
		return nil, fmt.Errorf("%s has %s with cells: want 1 to %d", c.File, words.Counted(len(mended), "line"), client.MaxGivenBack)
	}
	return mended, nil
}

// Run submits rejected rows for another attempt: the corrected rows in the file or, without a file, all rows unchanged.
func (c *retryRejectsCmd) Run(ctx context.Context, s streams) (err error) {
	var corrected []client.FeedReject
	if c.File != "" {
		if corrected, err = c.readCorrected(); err != nil {
			return err
		}
	}
	return withFeeds(c.serviceFlags, s, func(f feedSession) error {
		if len(corrected) > 0 && !c.Force {
			kept, err := f.listAllRejects(ctx, c.Name)
			if err != nil {
				return err
			}
			if err := feed.CheckMended(kept, corrected); err != nil {
				return fmt.Errorf("%s: %w, or say --force", c.File, err)
			}
		}
		return f.callAndWait(ctx, c.waitFlags, func(ctx context.Context) (client.Feed, error) {
			given, err := f.GiveBack(ctx, c.Name, corrected)
			if err == nil && given.Taken < max(int64(len(corrected)), 1) {
				fmt.Fprintf(s.err, "Only %s taken back. Others are loaded or gone by now, or have to be mended at the source: "+
					"those of a file that was refused, and, where lines are added up, those without an order.\n", words.Counted(given.Taken, "reject"))
			}
			return given.Feed, err
		})
	})
}
