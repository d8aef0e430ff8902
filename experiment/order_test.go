package experiment_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// The console knows the time of arrival only for events with an order ID.
func TestStanding_withoutATimeOfArrival(t *testing.T) {
	t.Parallel()
	total := experiment.OrderTotal{ItemsTotal: 1999, OccurredAt: time.Unix(100, 0)}
	if got := experiment.Standing([]experiment.OrderTotal{total}); got != total {
		t.Errorf("Standing() = %+v, want the only total", got)
	}
}
