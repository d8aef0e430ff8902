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
	v := all(0, 0, nil, nil, func(r *pgcluster.Report) { r.ForbidsPrograms = true })
	w := wanted
	w.Set = map[string]string{"archive_cleanup_command": "id"}
	_, set := failover.Configure(steady(), v, policy, "", 0, w.Set)
	_, tried := failover.Try(steady(), v, policy, w)
	for _, err := range []error{set, tried} {
		if no, ok := errors.AsType[*failover.RefusedError](err); !ok || !strings.Contains(no.Reason, "n3 forbids") {
			t.Errorf("got %v, want a refusal that names n3", err)
		}
	}
	s, err := failover.Configure(steady(), all(0, 0, nil, nil, nil), policy, "", 0, w.Set)
	if err != nil {
		t.Fatalf("where no host forbids it: %v", err)
	}
	for _, next := range []map[string]string{{"archive_cleanup_command": "id", "work_mem": "8MB"}, nil} {
		if _, err := failover.Configure(s, v, policy, "", 0, next); err != nil {
			t.Errorf("a program that was set before keeps the settings from becoming %v: %v", next, err)
		}
	}
}
