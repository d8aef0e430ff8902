package recovery

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// xpd makes a primary with this disk read-only at 256 MB of free space.
func TestDiskSpace_keepsThePrimaryWritable(t *testing.T) {
	t.Parallel()
	var freeMB atomic.Uint64
	freeMB.Store(520)
	r := &Restorer{dataDir: "data", measureDisk: func(string) (pgcluster.Disk, error) {
		return pgcluster.Disk{Total: 2 << 30, Free: freeMB.Load() << 20}, nil
	}}
	if err := r.checkDiskSpace(50 << 20); err != nil {
		t.Error(err)
	}
	if err := r.checkDiskSpace(175 << 20); !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), "--work-dir") {
		t.Errorf("a restore that would end below the limit has the result %v", err)
	}
	ctx, stop := r.WatchDiskSpace(t.Context())
	defer stop()
	freeMB.Store(380)
	if <-ctx.Done(); !errors.Is(context.Cause(ctx), ErrNoSpace) {
		t.Errorf("the restore ended with %v", context.Cause(ctx))
	}
}
