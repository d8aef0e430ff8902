package failover_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// loginsFail marks a node that reports a problem that would make a change of primary fail.
func loginsFail(r *pgcluster.Report) { r.Unready = []string{"nobody can log in"} }

func TestSwitchover_unready(t *testing.T) {
	t.Parallel()
	_, err := failover.Switchover(steadyState(), newView(primary(loginsFail), standby("n2"), standby("n3")), policy, "", "")
	if !isRefused(err) || !strings.Contains(err.Error(), "n1: nobody can log in") {
		t.Errorf("Switchover() from a primary that no standby could follow = %v, want a refusal", err)
	}
	v := newView(primary(), standby("n2", loginsFail), standby("n3"))
	s, err := failover.Switchover(steadyState(), v, policy, "", "")
	if err != nil || s.Op.To != "n3" {
		t.Errorf("Switchover() = %+v, %v, want one to n3", s.Op, err)
	}
	if _, err := failover.Switchover(steadyState(), v, policy, "n2", ""); !isRefused(err) || !strings.Contains(err.Error(), "n2 is not ready: nobody") {
		t.Errorf("Switchover() to n2 = %v, want it refused", err)
	}
	if _, err := failover.Restart(steadyState(), newView(primary(loginsFail), standby("n2"), standby("n3")), policy, "n2", ""); !isRefused(err) {
		t.Errorf("Restart() of a standby that could not log in again = %v, want it refused", err)
	}
}

// Among candidates that have every acknowledged commit, a ready node is preferred.
func TestStep_prefersReadyCandidate(t *testing.T) {
	t.Parallel()
	v := newView(standby("n2", pledged(2), loginsFail), standby("n3", pledged(2)))
	if next, _ := failover.Decide(failoverState(failover.PhaseRecruit), v, policy); next.Op.To != "n3" {
		t.Errorf("%q is promoted, want n3", next.Op.To)
	}
	plan := failover.PlanFailover(steadyState(), newView(primary(), standby("n2", loginsFail), standby("n3")), policy, "")
	if plan.To != "n3" || !strings.Contains(plan.Why, "n2 is not ready: nobody can log in") {
		t.Errorf("the plan is to promote %q: %s", plan.To, plan.Why)
	}
}
