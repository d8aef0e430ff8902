package failover_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func supportsRelease(r *pgcluster.Report) { r.Releases = true }

func TestRelease_refusals(t *testing.T) {
	t.Parallel()
	n1, n2, n3 := primary(supportsRelease), standby("n2", supportsRelease), standby("n3", supportsRelease)
	pending := primary(supportsRelease, func(r *pgcluster.Report) { r.Pending = []string{"shared_buffers"} })
	upgraded := changeState(steadyState(), func(s *failover.State) { s.Upgrade = &failover.Upgrade{Stage: failover.StageFinishing} })
	closed := changeState(steadyState(), func(s *failover.State) { s.Primary.Access = failover.AccessClosed })
	for want, c := range map[string]struct {
		state failover.State
		view  failover.View
		node  pgcluster.NodeID
	}{
		`no node "n9"`:             {steadyState(), newView(n1, n2, n3), "n9"},
		"n2 is a standby":          {steadyState(), newView(n1, n2, n3), "n2"},
		"n1 is unreachable":        {steadyState(), newView(n2, n3), "n1"},
		"n3 has not reported":      {steadyState(), newView(n1, n2), "n1"},
		"n3 runs a version of xpd": {steadyState(), newView(n1, n2, standby("n3")), "n1"},
		"wait for a restart":       {steadyState(), newView(pending, n2, n3), "n1"},
		"major upgrade":            {upgraded, newView(n1, n2, n3), "n1"},
		"primary":                  {closed, newView(n1, n2, n3), "n1"},
	} {
		s, err := failover.Release(c.state, c.view, failover.DefaultPolicy(), c.node, "")
		if err == nil || !strings.Contains(err.Error(), want) || s.ReleasedNode() != "" {
			t.Errorf("got %v, want a refusal with %q", err, want)
		}
	}
}

func TestRelease_neverStartsAnotherPrimary(t *testing.T) {
	t.Parallel()
	p := failover.DefaultPolicy()
	s, err := failover.Release(steadyState(), newView(primary(supportsRelease), standby("n2", supportsRelease), standby("n3", supportsRelease)), p, "n1", "")
	if err != nil {
		t.Fatal(err)
	}
	stopped := primary(func(r *pgcluster.Report) { r.Process, r.Open = pgcluster.ProcessStopped, 0 })
	detached := func(r *pgcluster.Report) { r.Receiver.Streaming = false }
	n2, n3 := standby("n2", detached), standby("n3", detached)
	for _, v := range []failover.View{newView(stopped, n2, n3), newView(n2, n3)} {
		if next, _ := failover.Decide(s, v, p); next.Op != nil || next.ReleasedNode() != "n1" {
			t.Errorf("Decide left the released state, with the operation %+v", next.Op)
		}
		if held := failover.Explain(s, v, p).Held; held != "" {
			t.Errorf("the status asks for a failover: %s", held)
		}
		_, unfence := failover.Unfence(s, v, p, "n1", "")
		_, switchover := failover.Switchover(s, v, p, "", "")
		_, force := failover.ForceFailover(s, v, p, "", "")
		for _, err := range []error{unfence, switchover, force} {
			if err == nil || !strings.Contains(err.Error(), "the cluster ended") {
				t.Errorf("got %v, want a refusal because of the release", err)
			}
		}
	}
	status := failover.DescribeRelease(s, newView(stopped, n2), p, "n1")
	if !slices.Equal(status.Stopping, []pgcluster.NodeID{"n2"}) || !slices.Equal(status.Unreachable, []pgcluster.NodeID{"n3"}) {
		t.Errorf("got %+v, want n2 stopping and n3 unreachable", status)
	}
}
