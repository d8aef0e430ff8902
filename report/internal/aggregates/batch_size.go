package aggregates

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// The number of rows of the table "touched" that one transaction processes. A batch cannot pause, and the commits of requests
// wait for its WAL. A batch below the minimum would spend most of its time on planning the statements.
const (
	minBatchSize = 500
	maxBatchSize = 20_000
)

const (
	// idleBatchTime is the duration up to which batches grow on an idle cluster. Requests that arrive next compete with one batch.
	idleBatchTime = time.Second
	// paceWindow is the interval at which the throughput of a throttled Keeper is compared with the rate of new changes.
	paceWindow = 20 * time.Second
)

// batchSizer chooses the batch sizes while the Keeper works off a backlog.
//
// While the cluster serves requests, batches are as small as possible, provided that the backlog does not grow. The throttle
// limits the length of a pause, so a larger batch gets a larger share of the time.
type batchSizer struct {
	idleSize, throttledSize int

	windowStart  time.Time
	queuedBefore int64 // the number of changes that had ever been queued at windowStart
	processed    int64 // the number of changes processed since windowStart
}

func newBatchSizer() *batchSizer {
	return &batchSizer{idleSize: 4 * minBatchSize, throttledSize: minBatchSize}
}

func (b *batchSizer) size(isThrottled bool) int {
	if isThrottled {
		return b.throttledSize
	}
	return b.idleSize
}

// recordBatch adapts the size for an idle cluster to the duration of a full batch.
func (b *batchSizer) recordBatch(size int, took time.Duration) {
	b.processed += int64(size)
	fitting := int(float64(size) * float64(idleBatchTime) / float64(max(took, time.Millisecond)))
	b.idleSize = min(max(fitting, minBatchSize), 4*size, maxBatchSize)
}

func (b *batchSizer) isWindowOver(now time.Time) bool { return now.Sub(b.windowStart) >= paceWindow }

// startWindow adapts the size for a busy cluster to the previous window. queued is the number of changes that were ever queued.
func (b *batchSizer) startWindow(now time.Time, queued int64) {
	switch arrived := queued - b.queuedBefore; {
	case b.windowStart.IsZero():
	case b.processed < arrived+arrived/10:
		b.throttledSize = min(2*b.throttledSize, maxBatchSize)
	case b.processed > 2*arrived:
		b.throttledSize = max(b.throttledSize/2, minBatchSize)
	}
	b.windowStart, b.queuedBefore, b.processed = now, queued, 0
}

// countQueued returns the number of changes that were queued since PostgreSQL's statistics were last reset.
func countQueued(ctx context.Context, db Writer) (queued int64, err error) {
	err = db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT pg_stat_get_tuples_inserted('touched'::regclass)`).Scan(&queued)
	})
	return queued, err
}
