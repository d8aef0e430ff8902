// Package sourcecheck finds the rows that SQL tracking and feeds have failed to store, so that reports can warn of them. It reads
// PostgreSQL instead of the findings, because findings have no event types and times, and every node serves reports.
package sourcecheck

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/sourcehealth"
	"github.com/xpd-platform/xpd/internal/tracking"
)

const (
	maxAge      = 5 * time.Second
	readTimeout = time.Second // A report waits this long while the primary is unreachable.
)

// Checker lists the problems of all data sources. It is safe for concurrent use.
type Checker struct {
	Tracking tracking.Primary
	Feeds    loader.Store
	Now      func() time.Time
	Logger   *slog.Logger

	mu       sync.Mutex
	problems []sourcehealth.Problem
	readAt   time.Time
}

// ListProblems returns the problems as of a few seconds ago. The caller must not change them. A report must not fail because of
// this check, so a failed read returns the earlier problems, unless that read has found more.
func (c *Checker) ListProblems(ctx context.Context) []sourcehealth.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Now().Sub(c.readAt) < maxAge {
		return c.problems
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout) // Other requests share the result.
	defer cancel()
	problems, feedErr := c.listFeedProblems(ctx)
	databases, err := c.Tracking.ListDatabases(ctx)
	for _, database := range databases {
		found, failure := c.Tracking.ListProblems(ctx, database)
		problems, err = append(problems, found...), errors.Join(err, failure)
	}
	if err = errors.Join(feedErr, err); err != nil {
		c.Logger.WarnContext(ctx, "cannot check all feeds and SQL tracking, so the warnings in reports may be outdated", "error", err)
	}
	if c.readAt = c.Now(); err == nil || len(problems) > len(c.problems) {
		c.problems = problems
	}
	return c.problems
}

// feedPeriodsSQL returns the periods of a feed's missing rows: one for each day with rejected rows, and if $2 is true, one for the
// rows that are not loaded yet. The times in these rows are unknown. A file has the data since the file before it, so a period
// starts at that earlier file, or else when the feed was created or resumed. $3 is the time of the last successful load, if known.
const feedPeriodsSQL = `
SELECT f.text, p.empty_column, p.rows, p.until, least(p.modified, coalesce(
	p.loaded_at, (SELECT max(least(modified, began)) FROM feed_file WHERE feed = f.id AND state = 'loaded' AND modified < p.modified),
	(f.state ->> 'begun')::timestamptz))
FROM feed f, LATERAL (
	SELECT coalesce(substring(reason FROM '^(.*) must not be empty$'), ''), count(*), min(least(modified, at)), max(at), NULL::timestamptz
	FROM feed_reject WHERE feed = f.id GROUP BY at::date, 1
	UNION ALL SELECT '', 0, 'infinity', NULL, $3 WHERE $2) p (empty_column, rows, modified, until, loaded_at)
WHERE f.name = $1`

func (c *Checker) listFeedProblems(ctx context.Context) (problems []sourcehealth.Problem, err error) {
	feeds, err := c.Feeds.List(ctx, "")
	for _, f := range feeds {
		// Pausing a feed silences it, as in pgctl doctor.
		isStalled := f.State != "paused" && (f.Trouble != "" || f.LastRun != nil && f.LastRun.Error != "")
		if isStalled || f.Rejects > 0 {
			found, failure := c.readFeedProblems(ctx, f, isStalled)
			problems, err = append(problems, found...), errors.Join(err, failure)
		}
	}
	return problems, err
}

func (c *Checker) readFeedProblems(ctx context.Context, f wire.Feed, isStalled bool) (problems []sourcehealth.Problem, err error) {
	var loadedAt *time.Time
	if f.LastLoad != nil && f.LastLoad.Error == "" {
		loadedAt = &f.LastLoad.Began
	}
	type period struct {
		Text, EmptyColumn string
		Rows              int64
		Until             *time.Time
		Since             time.Time
	}
	var periods []period
	err = c.Feeds.DB.Read(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
		rows, _ := conn.Query(ctx, feedPeriodsSQL, f.Name, isStalled, loadedAt) // CollectRows returns the error.
		periods, err = pgx.CollectRows(rows, pgx.RowToStructByPos[period])
		return err
	})
	if err != nil || len(periods) == 0 {
		return nil, err
	}
	destination, unitColumn, isUsed := describeDestination(periods[0].Text)
	if !isUsed {
		return nil, nil
	}
	for _, found := range periods {
		if found.EmptyColumn != "" && strings.EqualFold(found.EmptyColumn, unitColumn) { // A guest's row could count for no unit.
			continue
		}
		p := destination
		if p.Kind, p.Rows, p.Since = sourcehealth.FeedStalled, found.Rows, found.Since; found.Until != nil {
			p.Kind, p.Until = sourcehealth.FeedRejected, *found.Until
		}
		problems = append(problems, p)
	}
	return problems, nil
}

// describeDestination returns a problem with the subjects of a feed's definition, and the column with its events' unit IDs. isUsed is
// false for a feed of attributes or a table.
func describeDestination(text string) (p sourcehealth.Problem, unitColumn string, isUsed bool) {
	f, err := feed.Parse(text)
	switch events := f.To.Events; {
	case err != nil: // A later release has accepted the definition, so the feed may load any events.
	case f.To.Assignments != nil:
		p.IsExposure, p.Subjects = true, []string{f.To.Assignments.Experiment}
	case events == nil:
		return p, "", false
	case events.TypeColumn == "":
		if events.Type != "" {
			p.Subjects = append(p.Subjects, events.Type)
		}
		if events.ItemsTotal != "" {
			p.Subjects = append(p.Subjects, experiment.EventPurchase)
		}
	}
	if f.To.Events != nil {
		unitColumn = f.To.Events.Unit
	}
	return p, unitColumn, true
}
