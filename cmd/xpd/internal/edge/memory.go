package edge

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
)

// The garbage that the heap may accumulate between two collections. Go's default is as much as the live heap. That would collect
// very often while the caches are empty, and double the memory of full caches.
const (
	garbageBytes      = 10 << 20
	minGarbagePercent = 30 // limits the collector's work if the filters of the lease are large
	maxGarbagePercent = 200
)

// TuneGC adjusts the process's garbage collector to the size of the live heap, until ctx ends.
func TuneGC(ctx context.Context) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	const step = 10 // Each change briefly stops the world, so small changes are ignored.
	current := 0
	poll.Every(ctx, 250*time.Millisecond, 0, func(context.Context) {
		metrics.Read(live)
		percent := int(min(100*garbageBytes/max(live[0].Value.Uint64(), 1), maxGarbagePercent))
		if percent = max(percent/step*step, minGarbagePercent); percent != current {
			current = percent
			debug.SetGCPercent(percent)
		}
	})
}
