package imports

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// Every commit waits until the standbys have all earlier WAL, and an import can write WAL faster than the
// standbys receive it. An import therefore copies one chunk of rows at a time, and then waits for the
// standbys.
const (
	chunkRows = 2000
	maxPause  = time.Second // limits one wait for the standbys; if commits wait longer, the import is not the cause
)

// standbyWait makes an import wait for the standbys. Only the goroutine that stores a part may use it.
type standbyWait struct {
	db     pgtx.Writer
	gaveUp bool // set after a failed wait, so that later chunks do not leave more waiting sessions behind
}

type standbyWaitKey struct{}

// withStandbyWait returns a context in which COPY waits for the standbys of db after each chunk.
func withStandbyWait(ctx context.Context, db pgtx.Writer) context.Context {
	return context.WithValue(ctx, standbyWaitKey{}, &standbyWait{db: db})
}

// awaitStandbys waits up to maxPause until the standbys have the WAL written so far, if ctx comes from withStandbyWait. It waits
// in a separate session, so that the caller's transaction stays open. Correctness does not depend on the wait.
func awaitStandbys(ctx context.Context) {
	p, _ := ctx.Value(standbyWaitKey{}).(*standbyWait)
	if p == nil || p.gaveUp {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxPause)
	defer cancel()
	err := p.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, tables.AwaitStandbysSQL)
		return err
	})
	p.gaveUp = err != nil
}

// maxCooldown limits the delay that one slow batch causes for the next batch.
const maxCooldown = time.Second

// cooldown is a pause between two batches. The zero value does not wait.
type cooldown struct {
	until atomic.Pointer[time.Time]
}

// begin starts a pause of length d, but at most maxCooldown.
func (b *cooldown) begin(d time.Duration) {
	until := time.Now().Add(min(d, maxCooldown))
	b.until.Store(&until)
}

// wait returns nil when the pause is over, or the error of ctx.
func (b *cooldown) wait(ctx context.Context) error {
	until := b.until.Load()
	if until == nil {
		return nil
	}
	timer := time.NewTimer(time.Until(*until))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
