package main

import (
	"context"
	"fmt"
	"os"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/words"
)

func (f feeding) allRejects(ctx context.Context, name string) ([]client.FeedReject, error) {
	all := []client.FeedReject{}
	for after := int64(0); ; after = all[len(all)-1].ID {
		more, err := within(ctx, f, func(ctx context.Context) ([]client.FeedReject, error) { return f.Rejects(ctx, name, after) })
		if err != nil || len(more) == 0 {
			return all, err
		}
		all = append(all, more...)
	}
}

type feedRejectsCmd struct{ namedFeed }

// Run prints all.
func (c *feedRejectsCmd) Run(ctx context.Context, s streams) error {
	return onFeeds(c.service, s, func(f feeding) error {
		all, err := f.allRejects(ctx, c.Name)
		if err != nil {
			return err
		}
		if c.JSON {
			return printJSON(s.out, client.FeedRejects{Rejects: all})
		}
		return feed.WriteRejects(s.out, all)
	})
}

type giveBackCmd struct {
	namedFeed
	waiting

	File  string `arg:"" optional:"" type:"existingfile" help:"What xpd feed rejects has printed, mended. Without it: all as they are, for a feed that was mended."`
	Force bool   `help:"Also if ids have lost their zeros or digits."`
}

func (c *giveBackCmd) read() ([]client.FeedReject, error) {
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

// Run sends them.
func (c *giveBackCmd) Run(ctx context.Context, s streams) (err error) {
	var mended []client.FeedReject
	if c.File != "" {
		if mended, err = c.read(); err != nil {
			return err
		}
	}
	return onFeeds(c.service, s, func(f feeding) error {
		if len(mended) > 0 && !c.Force {
			kept, err := f.allRejects(ctx, c.Name)
			if err != nil {
				return err
			}
			if err := feed.CheckMended(kept, mended); err != nil {
				return fmt.Errorf("%s: %w, or say --force", c.File, err)
			}
		}
		return f.change(ctx, c.waiting, func(ctx context.Context) (client.Feed, error) {
			given, err := f.GiveBack(ctx, c.Name, mended)
			if err == nil && given.Taken < max(int64(len(mended)), 1) {
				fmt.Fprintf(s.err, "Only %s taken back. Others are loaded or gone by now, or have to be mended at the source: "+
					"those of a file that was refused, and, where lines are added up, those without an order.\n", words.Counted(given.Taken, "reject"))
			}
			return given.Feed, err
		})
	})
}
