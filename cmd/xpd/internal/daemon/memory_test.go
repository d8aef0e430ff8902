package daemon

import (
	"log/slog"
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
