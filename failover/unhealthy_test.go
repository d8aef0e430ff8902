package failover_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
)

// A failover records how long the primary had been unhealthy when the failover began.
func TestStep_recordsUnhealthyDuration(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		view failover.View
		want time.Duration
	}{
		"seen at once": {newView(primary(crashed), standby("n2"), standby("n3")), 0},
		"silent":       {withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), 1700*time.Millisecond), 1700 * time.Millisecond},
		"stuck disk":   {newView(primary(walDiskStalled), standby("n2"), standby("n3")), 5 * time.Second},
		"dead disk":    {newView(primary(dataDiskStalled), standby("n2"), standby("n3")), 5 * time.Second},
		"nobody in":    {newView(primary(connectStalled), standby("n2"), standby("n3")), 2 * time.Second},
	} {
		next, _ := failover.Decide(steadyState(), tt.view, policy)
		if next.Op == nil || next.Op.Unwell != tt.want {
			t.Errorf("%s: %+v, want a failover from a primary that was unhealthy for %s", name, next.Op, tt.want)
		}
	}
}
