package tracking

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/sourcehealth"
)

const (
	// rejectedDaysSQL groups the latest rejected rows by subject and day. The times stay text, because a rejected row can have any content.
	// A change of an order counts from the time of the change. An invalid event type may be the misspelling of any type.
	rejectedDaysSQL = `
SELECT is_exposure, subjects, count(*), min(at), max(at), min(rejected_at), max(rejected_at)
FROM (
	SELECT rejected_at, kind = 'exposure' AS is_exposure,
		ARRAY(SELECT name FROM jsonb_array_elements_text(CASE WHEN jsonb_typeof(data -> 'experiments') = 'array' THEN data -> 'experiments'
			ELSE jsonb_build_array(data -> 'type') END) name WHERE name COLLATE "C" ~ '^[a-z0-9_-]{1,64}$') AS subjects,
		coalesce(substring(coalesce(CASE WHEN data #> '{properties,(previous)}' IS NULL THEN data ->> 'occurred_at' END,
			data ->> 'created_at', data ->> 'exposed_at', data ->> 'merged_at') COLLATE "C" FROM '^[0-9TZ:.+-]{20,40}$'), '') AS at
	FROM xpd.rejected WHERE NOT starts_with(reason, '` + ConflictPrefix + `') ORDER BY rejected_at DESC LIMIT 20000) r
GROUP BY 1, 2, left(at, 10)`

	stalledSinceSQL = `SELECT min(queued_at) FROM (SELECT queued_at FROM xpd.queue ORDER BY xact, seq LIMIT 1) q WHERE queued_at < now() - interval '5 minutes'`
)

// ListProblems returns the rows of one database that xpd has rejected, or has not stored in time.
func (p Primary) ListProblems(ctx context.Context, database string) ([]sourcehealth.Problem, error) {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	conn, err := p.Connect(ctx, database)
	if errors.Is(err, ErrNoDatabase) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	var isReadable bool
	if err := conn.QueryRow(ctx, "SELECT "+IsReadableSQL).Scan(&isReadable); err != nil || !isReadable {
		return nil, err
	}
	rows, _ := conn.Query(ctx, rejectedDaysSQL) // CollectRows returns the error.
	problems, err := pgx.CollectRows(rows, scanRejectedDay)
	if err != nil {
		return nil, err
	}
	var since *time.Time
	if err = conn.QueryRow(ctx, stalledSinceSQL).Scan(&since); since != nil {
		problems = append(problems, sourcehealth.Problem{Kind: sourcehealth.TrackingStalled, Since: *since})
	}
	return problems, err
}

// scanRejectedDay uses the times of the rejections if the rows' own times are invalid or in the future.
func scanRejectedDay(row pgx.CollectableRow) (sourcehealth.Problem, error) {
	p := sourcehealth.Problem{Kind: sourcehealth.TrackingRejected}
	var first, last string
	err := row.Scan(&p.IsExposure, &p.Subjects, &p.Rows, &first, &last, &p.Since, &p.Until)
	if t, err := time.Parse(time.RFC3339, first); err == nil && t.Before(p.Since) {
		p.Since = t
	}
	if t, err := time.Parse(time.RFC3339, last); err == nil && t.Before(p.Until) {
		p.Until = t
	}
	return p, err
}
