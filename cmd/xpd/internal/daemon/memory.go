package daemon

import (
	"context"
	"os"
	"runtime/debug"

	"github.com/xpd-platform/xpd/tuning/hostfacts"
)

// readMemoryShare returns this node's share of the host's memory, in bytes. It needs the node directory, but not PGDATA.
func (o Options) readMemoryShare() (int64, error) {
	h, err := hostfacts.Read(o.Dir, o.Dir)
	return h.Memory / int64(max(1, o.HostShare)), err
}

// limitHeap makes the garbage collector work harder on a small host, where the heap would otherwise grow to twice its live
// size. The limit is soft, and the variable GOMEMLIMIT takes precedence.
func (o Options) limitHeap() {
	const smallHost, minLimit = 2 << 30, 160 << 20
	if memory, err := o.readMemoryShare(); err == nil && memory <= smallHost && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(max(memory/6, minLimit))
	}
}

// warnAboutMemory logs a warning if a data node has far less memory than the manual requires. A host of 1 GB gets no warning, although
// its kernel reserves part of that memory.
func (d *daemon) warnAboutMemory(ctx context.Context) {
	const minMemory = 768 << 20
	if memory, err := d.readMemoryShare(); err == nil && memory < minMemory && !d.self.Witness {
		d.Logger.WarnContext(ctx, "the kernel may kill PostgreSQL or the report engine for lack of memory: give this node at least 1 GB",
			"memory_mb", memory>>20)
	}
}
