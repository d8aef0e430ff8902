package sites

import (
	"fmt"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// The benchmarks page takes its pauses from this test's output.
func TestSwitchover_underLoad(t *testing.T) { //nolint:paralleltest // a cluster needs the whole machine
	b := startOnHosts(t)
	defer b.forbidClones()()
	report := b.runUnderLoad(false, func(step step) {
		for range 10 {
			step("site switchover", func() { b.pgctl(east, "site switchover --yes") })
		}
		for range 3 {
			step("local switchover", func() { b.pgctl(east, "switchover --yes") })
		}
	})
	faulttest.ExpectMove(t, report, true)
	t.Logf("pauses: %+v", report.Pauses())
	for _, l := range report.Latency {
		t.Logf("latency of %s: %+v", l.Stream, l.During)
	}
}

// startSwitchover starts a site switchover, and returns once either site has reached the given phase or a later one.
func (b bed) startSwitchover(phase failover.Phase) {
	phases := []failover.Phase{failover.PhaseCheckpoint, failover.PhaseStop, failover.PhaseRecruit, failover.PhasePromote, failover.PhaseBarrier}
	active, standby := b.roles()
	c := b.clientOf(active)
	b.await("the switchover starts", func() bool { _, err := c.SwitchSite(b.t.Context(), ""); return err == nil })
	b.await("the phase "+string(phase), func() bool {
		return slices.ContainsFunc([]string{active, standby}, func(site string) bool {
			s := b.statusOf(site)
			return s.Op != nil && slices.Index(phases, s.Op.Phase) >= slices.Index(phases, phase) || site == standby && s.Primary != ""
		})
	})
}

// awaitWriter waits until one site has an open primary other than the node lost, and no operation.
func (b bed) awaitWriter(lost pgcluster.NodeID) {
	b.await("the switchover finishes or rolls back", func() bool {
		return slices.ContainsFunc([]string{east, west}, func(site string) bool {
			s := b.statusOf(site)
			return s.Op == nil && s.Primary != "" && s.Primary != lost && s.Level != failover.LevelNoWrites
		})
	})
}

func TestSwitchover_survivesLossOfNodeAtEachStep(t *testing.T) { //nolint:paralleltest // see above
	b := startOnHosts(t)
	b.runUnderLoad(true, func(step step) {
		for _, tt := range []struct {
			phase   failover.Phase
			victims []string
		}{
			{failover.PhaseCheckpoint, []string{"primary", "relay"}},
			{failover.PhaseStop, []string{"primary", "relay", "old site's leader", "new site's leader"}},
			{failover.PhaseRecruit, []string{"primary", "relay", "new site's leader"}},
			{failover.PhasePromote, []string{"candidate", "new site's leader"}},
			{failover.PhaseBarrier, []string{"candidate", "old site's leader"}},
		} {
			for _, victim := range tt.victims {
				step(fmt.Sprintf("%s killed in phase %s", victim, tt.phase), func() { b.killDuringSwitchover(tt.phase, victim) })
			}
		}
	})
}

func (b bed) killDuringSwitchover(phase failover.Phase, victim string) {
	active, standby := b.roles()
	from, err := b.clientOf(active).Cluster(b.t.Context())
	testkit.NoError(b.t, err)
	to, err := b.clientOf(standby).Cluster(b.t.Context())
	testkit.NoError(b.t, err)
	nodes := map[string]pgcluster.NodeID{"primary": from.Primary, "relay": to.Site.Relay, "old site's leader": from.Leader, "new site's leader": to.Leader}
	b.startSwitchover(phase)
	s := b.statusOf(standby)
	if nodes["candidate"] = s.Primary; s.Op != nil {
		nodes["candidate"] = s.Op.To
	}
	testkit.NoError(b.t, b.KillNode(b.t.Context(), nodes[victim]))
	b.awaitWriter(nodes[victim])
	testkit.NoError(b.t, b.StartNode(nodes[victim]))
}

func TestSwitchover_survivesLossOfLink(t *testing.T) { //nolint:paralleltest // see above
	b := startOnHosts(t)
	b.runUnderLoad(true, func(step step) {
		step("link cut before the commit point", func() {
			b.cutLink() // The sites need seconds to notice.
			b.startSwitchover(failover.PhaseCheckpoint)
			b.awaitWriter("")
			b.awaitOutput(east, "history", "aborted")
			b.restoreLinks()
		})
		step("link cut after the commit point", func() {
			b.startSwitchover(failover.PhaseRecruit)
			b.cutLink()
			b.awaitWriter("")
			if active, _ := b.roles(); active != west {
				t.Errorf("the active site is %s", active)
			}
			b.restoreLinks()
		})
	})
}
