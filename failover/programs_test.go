package failover_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestSettings_programsThatAHostForbids(t *testing.T) {
	t.Parallel()
	v := newTrialView(0, 0, nil, nil, func(r *pgcluster.Report) { r.ForbidsPrograms = true })
	w := trialRequest
	w.Set = map[string]string{"archive_cleanup_command": "id"}
	_, set := failover.Configure(steadyState(), v, policy, "", 0, w.Set)
	_, tried := failover.Try(steadyState(), v, policy, w)
	for _, err := range []error{set, tried} {
		if no, ok := errors.AsType[*failover.RefusedError](err); !ok || !strings.Contains(no.Reason, "n3 forbids") {
			t.Errorf("got %v, want a refusal that names n3", err)
		}
	}
	s, err := failover.Configure(steadyState(), newTrialView(0, 0, nil, nil, nil), policy, "", 0, w.Set)
	if err != nil {
		t.Fatalf("where no host forbids it: %v", err)
	}
	for _, next := range []map[string]string{{"archive_cleanup_command": "id", "work_mem": "8MB"}, nil} {
		if _, err := failover.Configure(s, v, policy, "", 0, next); err != nil {
			t.Errorf("an existing command setting blocks the change to %v: %v", next, err)
		}
	}
}
