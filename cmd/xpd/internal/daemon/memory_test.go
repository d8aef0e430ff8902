package daemon

import (
	"log/slog"
	"runtime/debug"
	"strings"
	"testing"
)

func TestWarnAboutMemory(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		hostShare     int
		witness, want bool
	}{{1, false, false}, {10_000, false, true}, {10_000, true, false}} {
		var log strings.Builder
		d := &daemon{Options: Options{Dir: t.TempDir(), HostShare: c.hostShare, Logger: slog.New(slog.NewTextHandler(&log, nil))}}
		d.self.Witness = c.witness
		d.warnAboutMemory(t.Context())
		if strings.Contains(log.String(), "at least 1 GB") != c.want {
			t.Errorf("%+v: the log is %q", c, &log)
		}
	}
}

func TestEngineOptions_followTheHostsMemory(t *testing.T) {
	t.Parallel()
	limit := func(hostShare int) int64 {
		return (&daemon{Options: Options{Dir: t.TempDir(), HostShare: hostShare}}).engineOptions().MemoryBytes
	}
	if small, whole := limit(10_000), limit(1); small != minEngineMemoryMB<<20 || whole <= small {
		t.Errorf("the engine gets %d MB of a small share, and %d MB of the whole host, which must have more than 2 GB", small>>20, whole>>20)
	}
}

func TestLimitHeap_onASmallHost(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	before := debug.SetMemoryLimit(-1)
	Options{Dir: t.TempDir(), HostShare: 10_000}.limitHeap()
	if got := debug.SetMemoryLimit(before); got != 160<<20 {
		t.Errorf("the heap limit is %d MB, want 160", got>>20)
	}
}
