package failover_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestDecide_recordsEndedSessionsOnce(t *testing.T) {
	t.Parallel()
	after := func(d time.Duration) failover.View {
		return newView(primary(), standby("n2", func(r *pgcluster.Report) {
			r.Wall, r.Ended = noon.Add(d), &pgcluster.Ended{At: noon, Sessions: []string{"session 7", "session 9"}, More: 3}
		}), standby("n3"))
	}
	s, _ := failover.Decide(steadyState(), after(time.Second), policy)
	s, _ = failover.Decide(s, after(time.Minute), policy)
	want := "writes waited for its replay, which a query held up; ended at 12:00:00Z: session 7, session 9 and 3 more"
	if len(s.History) != 1 || s.History[0].Kind != "sessions ended" || s.History[0].Node != "n2" || s.History[0].Reason != want {
		t.Errorf("history %+v, want one event of n2: %s", s.History, want)
	}
	if s, _ = failover.Decide(steadyState(), after(time.Hour), policy); len(s.History) != 0 {
		t.Errorf("history %+v, want no event for sessions that ended an hour ago", s.History)
	}
}
