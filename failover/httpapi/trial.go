package httpapi

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// trials serves what people ask of trials of settings.
type trials struct{ *server }

// trialPlanJSON is a plan by what one node sees.
type trialPlanJSON struct {
	failover.TrialPlan

	SeenBy pgcluster.NodeID `json:"seen_by"`
}

// planTrial says what is being tried, and what a trial would do now. Nothing is done.
func (s trials) planTrial(w http.ResponseWriter, _ *http.Request) error {
	st, _ := s.State()
	return writeForPeople(w, http.StatusOK, trialPlanJSON{failover.PlanTrial(st, s.View(), s.Policy), s.Self})
}

type trialJSON struct {
	Postgres map[string]string `json:"postgres"`
	Watch    int64             `json:"watch_seconds"`
	Within   int64             `json:"confirm_within_seconds"`
	Reason   string            `json:"reason"`
}

// String lists what is to be tried, in a line.
func (t trialJSON) String() string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(t.Postgres)) {
		out = append(out, fmt.Sprintf("%s=%q", name, shown(name, t.Postgres[name])))
	}
	return strings.Join(out, " ")
}

// trialAnswerJSON is the trial under way.
type trialAnswerJSON struct {
	Trial *failover.Trial `json:"trial,omitempty"`
}

// maxTrial bounds the times in one request; the rules have the last word.
const maxTrial = 24 * 3600

func (s trials) try(a asked[trialJSON]) (int, any, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return 0, nil, err
	}
	for name, seconds := range map[string]int64{"watch_seconds": a.in.Watch, "confirm_within_seconds": a.in.Within} {
		if seconds < 0 || seconds > maxTrial {
			return 0, nil, invalid(name, fmt.Sprintf("want a number from 0 to %d", maxTrial))
		}
	}
	w := failover.Wish{
		Set: a.in.Postgres, Watch: time.Duration(a.in.Watch) * time.Second, Within: time.Duration(a.in.Within) * time.Second,
		Reason: a.why(a.in.Reason),
	}
	st, err := s.decide(a.Context(), a.entry("try settings "+a.in.String(), a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.Try(st, v, s.Policy, w)
	})
	return http.StatusAccepted, trialAnswerJSON{st.Trial}, err
}

func (s trials) confirmTrial(a asked[reasonJSON]) (int, any, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return 0, nil, err
	}
	st, err := s.decide(a.Context(), a.entry("confirm the settings that are tried", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.ConfirmTrial(st, v, s.Policy, a.why(a.in.Reason))
	})
	return http.StatusOK, trialAnswerJSON{st.Trial}, err
}

func (s trials) undoTrial(a asked[reasonJSON]) (int, any, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return 0, nil, err
	}
	st, err := s.decide(a.Context(), a.entry("take back the settings that were tried last", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.UndoTrial(st, v, s.Policy, a.why(a.in.Reason))
	})
	return http.StatusAccepted, trialAnswerJSON{st.Trial}, err
}
