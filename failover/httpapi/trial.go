package httpapi

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
)

// planTrial serves the running trial and the dry run of a new trial. A trial applies PostgreSQL settings to one standby,
// then to all nodes, and reverts them unless an operator confirms them.
func (s *server) planTrial(*http.Request) (wire.TrialPlan, error) {
	st, _ := s.State()
	return wire.TrialPlan{TrialPlan: failover.PlanTrial(st, s.View(), s.Policy), SeenBy: s.Self}, nil
}

// describeTrial lists the settings of a trial on one line.
func describeTrial(t wire.TrialRequest) string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(t.Postgres)) {
		out = append(out, fmt.Sprintf("%s=%q", name, redactSetting(name, t.Postgres[name])))
	}
	return strings.Join(out, " ")
}

// maxTrialSeconds limits the durations in a trial request. Package failover enforces its own limits too.
const maxTrialSeconds = 24 * 3600

func (s *server) startTrial(a changeRequest[wire.TrialRequest]) (wire.TrialAnswer, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.TrialAnswer{}, err
	}
	for name, seconds := range map[string]int64{"watch_seconds": a.in.Watch, "confirm_within_seconds": a.in.Within} {
		if seconds < 0 || seconds > maxTrialSeconds {
			return wire.TrialAnswer{}, invalid(name, fmt.Sprintf("must be a number from 0 to %d, but is %d", maxTrialSeconds, seconds))
		}
	}
	spec := failover.Wish{ // A Wish is the specification of a trial.
		Set: a.in.Postgres, Watch: time.Duration(a.in.Watch) * time.Second, Within: time.Duration(a.in.Within) * time.Second,
		Reason: a.historyReason(a.in.Reason),
	}
	s.awaitSettings(a.Context())
	st, err := s.commitChange(a.Context(), a.auditEntry("try settings "+describeTrial(a.in), a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.Try(st, v, s.Policy, spec)
	})
	return wire.TrialAnswer{Trial: st.Trial}, err
}

func (s *server) confirmTrial(a changeRequest[wire.ReasonRequest]) (wire.TrialAnswer, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.TrialAnswer{}, err
	}
	st, err := s.commitChange(a.Context(), a.auditEntry("confirm the settings that are tried", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.ConfirmTrial(st, v, s.Policy, a.historyReason(a.in.Reason))
	})
	return wire.TrialAnswer{Trial: st.Trial}, err
}

func (s *server) undoTrial(a changeRequest[wire.ReasonRequest]) (wire.TrialAnswer, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.TrialAnswer{}, err
	}
	s.awaitSettings(a.Context())
	st, err := s.commitChange(a.Context(), a.auditEntry("take back the settings that were tried last", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.UndoTrial(st, v, s.Policy, a.historyReason(a.in.Reason))
	})
	return wire.TrialAnswer{Trial: st.Trial}, err
}
