package columnar

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// MinMemoryBytes is the lowest memory limit with which the engine works.
const MinMemoryBytes = 256 << 20

// fitMemory returns the highest memory limit up to wanted that a node has room for beside PostgreSQL's shared buffers. A third of the
// node's memory stays for sessions, vacuum, xpd and the kernel, and the engine's process uses 1.5 times its limit.
func fitMemory(wanted, nodeMemory, sharedBuffers int64) int64 {
	room := nodeMemory - nodeMemory/3 - sharedBuffers
	return min(wanted, max(room*2/3, MinMemoryBytes))
}

// manageMemory empties the engine's cache whenever the engine has been without reports for a while, until ctx ends. DuckDB would otherwise
// keep its whole limit, although the kernel caches the copy's file too.
func (f *follower) manageMemory(ctx context.Context) error {
	var previous, released int64 = 0, -1 // the numbers of started reports at the previous check and at the latest release
	for wait := f.Interval; ctx.Err() == nil; wait = f.ReleaseDelay {
		pause(ctx, wait)
		reads := f.reads.Load()
		isIdle := reads == previous && f.readers.Load() == 0 && f.status.get().IsReady()
		if isIdle && reads != released && f.releaseMemory(ctx) == nil { // A failure is repeated, and the watchdog reports a broken engine.
			released = reads
		}
		previous = reads
	}
	return ctx.Err()
}

// releaseMemory lowers the memory limit for a moment, and then sets the limit that fits the node.
func (f *follower) releaseMemory(ctx context.Context) error {
	limit, err := f.findMemoryLimit(ctx)
	if err != nil {
		return err
	}
	unlock, err := f.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	s, err := f.process.Connect(ctx)
	if err != nil {
		return err
	}
	defer s.Close()
	if f.readers.Load() == 0 && limit > MinMemoryBytes {
		_ = s.Exec(ctx, `SET memory_limit = '64MB'`) // DuckDB evicts what it can, and fails if that is not enough.
	}
	return s.Exec(ctx, fmt.Sprintf(`SET memory_limit = '%dB'`, limit))
}

func (f *follower) findMemoryLimit(ctx context.Context) (int64, error) {
	if f.NodeMemoryBytes == 0 {
		return f.MemoryBytes, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var sharedBuffers int64
	err := f.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT pg_size_bytes(current_setting('shared_buffers'))`).Scan(&sharedBuffers)
	})
	return fitMemory(f.MemoryBytes, f.NodeMemoryBytes, sharedBuffers), err
}
