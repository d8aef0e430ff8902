package importcmd

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
)

func TestProgress(t *testing.T) {
	t.Parallel()
	now := csvimport.Progress{Bytes: 500, Size: 1000, Result: csvimport.Result{Lines: 1_234_567, Rejected: 8}}
	var log bytes.Buffer
	p := newProgress(&log, "events")
	p.show(now) // prints nothing, because the interval has not passed
	p.last = p.last.Add(-display.ProgressInterval)
	p.show(now)
	p.end()
	if diff := cmp.Diff("events: 1,234,567 lines, 50 % of the file, 8 rejected\n", log.String()); diff != "" {
		t.Errorf("lines (-want +got):\n%s", diff)
	}
	for _, size := range []int64{0, 1000} {
		var screen bytes.Buffer
		bar := progress{w: &screen, kind: "events", terminal: true}
		now.Size = size
		bar.show(now)
		bar.end()
		if got := screen.String(); !strings.Contains(got, "events") || strings.Contains(got, "50 %") != (size > 0) || !strings.HasSuffix(got, display.ClearLine) {
			t.Errorf("the bar shows %q", screen.String())
		}
	}
}
