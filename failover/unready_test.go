package failover_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// unready is what a node says whose part in a change of primary would fail.
func unready(r *pgcluster.Report) { r.Unready = []string{"nobody can log in"} }

func TestSwitchover_unready(t *testing.T) {
	t.Parallel()
	_, err := failover.Switchover(steady(), see(primary(unready), standby("n2"), standby("n3")), policy, "", "")
	if !isRefused(err) || !strings.Contains(err.Error(), "n1: nobody can log in") {
		t.Errorf("Switchover() from a primary that nobody could follow = %v, want it refused", err)
	}
	v := see(primary(), standby("n2", unready), standby("n3"))
	s, err := failover.Switchover(steady(), v, policy, "", "")
	if err != nil || s.Op.To != "n3" {
		t.Errorf("Switchover() = %+v, %v, want one to n3", s.Op, err)
	}
	if _, err := failover.Switchover(steady(), v, policy, "n2", ""); !isRefused(err) || !strings.Contains(err.Error(), "n2 is not ready: nobody") {
		t.Errorf("Switchover() to n2 = %v, want it refused", err)
	}
	if _, err := failover.Restart(steady(), see(primary(unready), standby("n2"), standby("n3")), policy, "n2", ""); !isRefused(err) {
		t.Errorf("Restart() of a standby that could not log in again = %v, want it refused", err)
	}
}

// Who is chosen has everything that was acknowledged either way.
func TestStep_prefersReadyCandidate(t *testing.T) {
	t.Parallel()
	v := see(standby("n2", pledged(2), unready), standby("n3", pledged(2)))
	if next, _ := failover.Decide(failing(failover.PhaseRecruit), v, policy); next.Op.To != "n3" {
		t.Errorf("%q is promoted, want n3", next.Op.To)
	}
	plan := failover.PlanFailover(steady(), see(primary(), standby("n2", unready), standby("n3")), policy, "")
	if plan.To != "n3" || !strings.Contains(plan.Why, "n2 is not ready: nobody can log in") {
		t.Errorf("the plan is to promote %q: %s", plan.To, plan.Why)
	}
}
