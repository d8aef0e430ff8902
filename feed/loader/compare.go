package loader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/internal/orderdiff"
	"github.com/xpd-platform/xpd/feed/internal/pgsource"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/words"
)

// ReadOrderFeed returns the definition of a feed that CompareOrders accepts.
func (s Store) ReadOrderFeed(ctx context.Context, name string) (feed.Feed, error) {
	status, err := s.Get(ctx, name)
	if err != nil {
		return feed.Feed{}, err
	}
	f, err := feed.Parse(status.Text)
	if err != nil {
		return f, newInvalidError("has a definition that this node cannot parse: %v", err)
	}
	if e := f.To.Events; f.From.Kind() != feed.PostgreSQL || e == nil || e.Order == "" || e.ID != "" {
		return f, newInvalidError("has no dry run, which needs a PostgreSQL query and to.events with order and without id: check other feeds with xpd feed test")
	}
	return f, nil
}

// CompareOrders compares all rows of a feed's query with the stored orders, and lists up to limit differences. It changes nothing.
func (s Store) CompareOrders(ctx context.Context, f feed.Feed, limit int) (result wire.FeedComparison, err error) {
	converter, err := convert.Compile(f)
	if err != nil {
		return result, err
	}
	c := &comparison{
		feed: f, converter: converter,
		orders: &orderdiff.Comparison{DB: s.DB, UnitType: f.To.Events.UnitType, TempDir: s.TempDir, Began: s.Now()},
	}
	defer func() { err = errors.Join(err, c.orders.Close()) }()
	if err := c.readSource(ctx, s); err != nil {
		return result, err
	}
	const consequence = "so reports may count these orders wrongly, and the dry run lists them as extra if xpd has them"
	if c.rejected > 0 {
		c.notes = append(c.notes, fmt.Sprintf("the feed would reject %s, %s: correct such rows or exclude them in the query; the first reason is: %s",
			words.CountNoun(c.rejected, "row"), consequence, sanitize(c.firstReason)))
	}
	if c.hasNullCursor {
		c.notes = append(c.notes, fmt.Sprintf("rows whose %s is NULL are not read, %s: give these rows a value with coalesce", f.From.Cursor, consequence))
	}
	result, err = c.orders.Finish(ctx, limit)
	result.Notes = c.notes
	return result, err
}

// comparison passes the rows of a query to orders.
type comparison struct {
	feed      feed.Feed
	converter *convert.Converter
	orders    *orderdiff.Comparison

	rejected      int64
	firstReason   string
	hasNullCursor bool
	notes         []string
}

func (c *comparison) readSource(ctx context.Context, s Store) error {
	from, err := s.Open(source.Options{Feed: c.feed})
	if err != nil {
		return err
	}
	defer from.Close()
	db, ok := from.(database)
	if !ok {
		return errors.New("the feed's source is not a database")
	}
	conn, err := db.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	reader, shape, err := openQuery(ctx, conn, c.feed, c.converter, defaultPartLines, s.TempDir)
	if err != nil {
		return err
	}
	extent, err := reader.Measure(ctx, pgsource.Lowest, math.MaxInt64)
	if err != nil {
		return err
	}
	c.hasNullCursor = extent.HasNull
	start := findStart(c.feed, reader.Cursor)
	// The range has no end, so that a row that changes during the comparison is still read.
	return reader.ReadBatches(ctx, pgsource.Lowest, math.MaxInt64, defaultPartLines, func(b pgsource.Batch) error {
		lines := decodeRows(reader, shape, b.Rows)
		early := slices.IndexFunc(b.Rows, func(r pgsource.Row) bool { return r.Key.Cursor() >= start })
		if early < 0 {
			early = len(lines)
		}
		return errors.Join(c.addLines(ctx, s, lines[:early], true), c.addLines(ctx, s, lines[early:], false))
	})
}

func (c *comparison) addLines(ctx context.Context, s Store, lines []convert.Line, isBeforeStart bool) error {
	if len(lines) == 0 {
		return nil
	}
	plan, err := c.converter.Survey(ctx, convert.Lines(lines), s.Now())
	if err != nil {
		return err
	}
	defer plan.Close()
	if c.rejected += plan.Rejected; len(plan.Sample) > 0 {
		c.firstReason = cmp.Or(c.firstReason, plan.Sample[0].Reason)
	}
	return plan.Parts(ctx, len(lines)+1, 0, func(_ int, part *convert.Part, _ bool) error {
		return c.orders.AddRows(ctx, part.Events, isBeforeStart)
	})
}
