package httpapi_test

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
)

// A node that is not the leader accepts trial requests, and the trial records the operator's name.
func TestTrial(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.editView = func(v *failover.View) { *v = c.healthyView() }
	cl := c.client(t, "n3")
	cl.Operator("bob")
	before, err := cl.Trials().Status(t.Context())
	if err != nil || before.Trial != nil || before.Canary != "n2" || before.Refused != "" || before.SeenBy != "n3" {
		t.Errorf("Trials().Status() = %+v, %v", before, err)
	}
	w := failover.Wish{Set: map[string]string{"work_mem": "8MB"}, Watch: time.Second, Within: time.Minute, Reason: "more sorts"}
	trial, err := cl.Trials().Begin(t.Context(), w)
	if err != nil || trial.Canary != "n2" || trial.Watch != w.Watch || trial.Within != w.Within || trial.Reason != "more sorts (by bob)" {
		t.Errorf("Trials().Begin() = %+v, %v", trial, err)
	}
	if now, err := cl.Trials().Status(t.Context()); err != nil || now.Trial == nil || now.Refused == "" {
		t.Errorf("Trials().Status() = %+v, %v, want the trial", now, err)
	}
	err = cl.Trials().Confirm(t.Context(), "")
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != http.StatusConflict {
		t.Errorf("Trials().Confirm() before all nodes have them = %v, want a refusal", err)
	}
	back, err := cl.Trials().Undo(t.Context(), "no")
	if err != nil || back == nil || back.Phase != failover.TrialBack || back.Why != "no (by bob)" {
		t.Errorf("Trials().Undo() = %+v, %v", back, err)
	}
	w.Within = 48 * time.Hour
	_, err = cl.Trials().Begin(t.Context(), w)
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Field != "confirm_within_seconds" {
		t.Errorf("Trials().Begin() for two days = %v, want a problem with that", err)
	}
}
