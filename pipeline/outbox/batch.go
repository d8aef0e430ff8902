package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pipeline"
)

// Size limits of a batch.
const (
	batchRows  = 50_000
	batchBytes = 32 << 20
)

// batchPlan defines a batch of changes. It is stored before the batch is sent, so that any node that retries sends the
// same batch.
type batchPlan struct {
	ID      string    `json:"id"`
	At      time.Time `json:"at"`
	Through int64     `json:"through"`        // the last position in the batch
	Full    bool      `json:"full,omitempty"` // the batch reached its size limit, and more changes were waiting

	// Resumed means that the sink was resumed after the batch was planned. The batch's check for an emptied destination may
	// precede the resume, so another batch must follow.
	Resumed bool `json:"resumed,omitempty"`
}

// errNotReady means that nothing can be sent yet: for example, the sink is paused, or the Runner has not yet validated
// the positions after a failover.
var errNotReady = errors.New("the sink is not ready for a batch")

// workItem is the next unit of work for a sender. The sender sends the planned changes if there are any, otherwise
// sends the backfill chunk, and otherwise reads the next chunk.
type workItem struct {
	sink

	generation int64 // the current numbering of the export stream; positions are comparable only within a generation
	changes    pipeline.Batch
	chunk      *chunk // the backfill chunk that was read earlier, if it is still valid
}

// planWork returns the next work for s. p is the backfill chunk that was read earlier, or nil. planWork returns errNotReady if
// the sink is paused, or if the positions have not been validated on the current timeline.
//
// Unless a batch of changes is already planned, planWork plans one and stores it in s.State.Planned. During a backfill, it does
// so only if the sink must first catch up: to the offset of a chunk that has rows, or to s.SkipTo before a chunk is read.
func planWork(ctx context.Context, tx pgx.Tx, s *sink, p *chunk) (t workItem, err error) {
	var head int64
	var now time.Time
	err = tx.QueryRow(ctx, `SELECT generation, position, clock_timestamp() FROM stream WHERE timeline = `+timelineSQL).Scan(&t.generation, &head, &now)
	if errors.Is(err, pgx.ErrNoRows) || s.State.Paused {
		return t, errNotReady
	} else if err != nil {
		return t, err
	}
	if p.isNextFor(*s, t.generation) {
		t.chunk, head = p, p.Through.Position
	}
	id := func(position int64) string {
		return fmt.Sprintf("%d-%013d-%d", t.generation, position, now.UnixMicro())
	}
	switch {
	case s.State.Planned != nil:
	case t.chunk != nil && (s.Position == head || len(p.Records) == 0):
		t.chunk = new(*p)
		t.chunk.ID = cmp.Or(p.ID, id(head))
	case t.chunk != nil || s.State.Copy == nil || s.Position < s.SkipTo:
		through, err := findBatchEnd(ctx, tx, *s, head)
		if err != nil {
			return t, err
		}
		s.State.Planned = &batchPlan{ID: id(through), At: now.UTC(), Through: through, Full: through < head}
	}
	if t.sink = *s; s.State.Planned != nil {
		p := s.State.Planned
		t.changes = pipeline.Batch{ID: p.ID, Day: p.At, Through: pipeline.Place{Generation: t.generation, Position: p.Through}, Whole: s.isCompleteAt(p.Through)}
		t.changes.Records, err = readChanges(ctx, tx, *s, t.changes.Through)
	}
	return t, err
}

// findBatchEnd returns the last position of the next batch for s, which is limited by the latest position, head, and by the batch size.
func findBatchEnd(ctx context.Context, tx pgx.Tx, s sink, head int64) (last int64, err error) {
	err = tx.QueryRow(ctx, `
SELECT coalesce((
	SELECT position FROM (
		SELECT position, sum(n) OVER so_far AS rows, sum(size) OVER so_far AS bytes
		FROM outbox WHERE position > $1 AND position <= $3 AND (deleted OR position > $2)
		WINDOW so_far AS (ORDER BY position ROWS UNBOUNDED PRECEDING)
	) o WHERE rows >= $4 OR bytes >= $5 ORDER BY position LIMIT 1
), $3)`, s.Position, s.SkipTo, head, batchRows, batchBytes).Scan(&last)
	return last, err
}

// readChanges returns the changes that s has not received, up to the offset through, ordered by position.
func readChanges(ctx context.Context, tx pgx.Tx, s sink, through pipeline.Place) (records []pipeline.Record, err error) {
	var changed []string
	err = tx.QueryRow(ctx, `SELECT ARRAY(SELECT DISTINCT source FROM outbox WHERE position > $1 AND position <= $2)`, s.Position, through.Position).Scan(&changed)
	for _, src := range sources() {
		if err == nil && s.Definition.Wants(src.Name) && slices.Contains(changed, src.pgTable) {
			records, err = src.read(ctx, tx, records, src.changesSQL(), through.Generation, s.Position, through.Position, s.SkipTo)
		}
	}
	slices.SortFunc(records, func(a, b pipeline.Record) int { return cmp.Compare(a.Position(), b.Position()) })
	return records, err
}

// markSent records that the sink has received the batch with the given ID, unless another batch has been planned in the
// meantime. If no backfill (State.Copy) is in progress, it also records that the sink knows its offset (State.Told).
func (s *sink) markSent(id string) {
	if p := s.State.Planned; p != nil && p.ID == id {
		s.Position, s.State.Planned, s.State.Told = p.Through, nil, s.State.Copy == nil && !p.Resumed
		s.markAccepted()
	}
}

// markAccepted records that the sink has accepted a batch (State.Fed). It clears the sink's error, unless the sink is paused.
func (s *sink) markAccepted() {
	if s.State.Fed = true; !s.State.Paused {
		s.State.Error, s.State.FailingSince = "", nil
	}
}
