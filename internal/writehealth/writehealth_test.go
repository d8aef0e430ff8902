package writehealth_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/writehealth"
)

func TestTracker(t *testing.T) {
	t.Parallel()
	errBroken := errors.New("broken")
	const success = -1
	for _, tt := range []struct {
		name              string
		failures          []int // the seconds at which requests fail
		err               error
		now               int
		reported, unready bool
	}{
		{"lasting failures", []int{0, 5, 10}, errBroken, 11, true, true},
		{"timeouts", []int{0, 5, 10}, context.DeadlineExceeded, 11, true, true},
		{"clients that give up", []int{0, 5, 10}, context.Canceled, 11, false, false},
		{"a short burst", []int{0, 1, 2, 3}, errBroken, 11, false, false},
		{"two failures", []int{0, 10}, errBroken, 11, false, false},
		{"a success in between", []int{0, 5, success, 10, 11}, errBroken, 11, false, false},
		{"no requests from the load balancer", []int{0, 5, 10}, errBroken, 20, true, false},
		{"the next request fails too", []int{0, 5, 10, 25}, errBroken, 26, true, true},
		{"no requests for a minute", []int{0, 5, 10}, errBroken, 70, false, false},
		{"a failure on the next day", []int{0, 5, 10, 86400}, errBroken, 86401, false, false},
	} {
		var tracker writehealth.Tracker
		for _, at := range tt.failures {
			if at == success {
				tracker.RecordSuccess()
			} else {
				tracker.RecordFailure(time.Unix(int64(at), 0), tt.err)
			}
		}
		s, now := tracker.Streak(), time.Unix(int64(tt.now), 0)
		if s.KeepsFailing(now) != tt.reported || s.FailsHealthCheck(now) != tt.unready {
			t.Errorf("%s: reported %v and unready %v, want %v and %v", tt.name, s.KeepsFailing(now), s.FailsHealthCheck(now), tt.reported, tt.unready)
		}
	}
}
