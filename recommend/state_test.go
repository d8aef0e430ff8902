package recommend_test

import (
	"errors"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/recommend"
)

func TestState(t *testing.T) {
	t.Parallel()
	var s recommend.State
	now := today
	expectState := func(state string, due bool, kept ...string) {
		t.Helper()
		checkEqual(t, "state", s.Shown("m").State, state)
		checkEqual(t, "due", s.Due(now), due)
		checkEqual(t, "kept", s.Kept(), kept)
	}
	expectSuperseded := func(err error) {
		t.Helper()
		if !errors.Is(err, recommend.ErrSuperseded) {
			t.Errorf("%v, want ErrSuperseded", err)
		}
	}
	s.Apply(client.ModelSettings{Every: "6h"})
	testkit.NoError(t, s.Begin("a", now))
	testkit.NoError(t, s.Begin("b", now)) // The next primary starts another training.
	expectSuperseded(s.TakeOver("a", client.ModelVersion{}, now))
	expectSuperseded(s.Fail("a", "lost", now))
	testkit.NoError(t, s.TakeOver("b", client.ModelVersion{}, now))
	testkit.NoError(t, s.TakeOver("b", client.ModelVersion{}, now)) // The call is retried because its response was lost.
	s.Apply(client.ModelSettings{Every: "6h"})
	expectState("serving", false, "b", "", "")
	expectSuperseded(s.Begin("early", now))

	now = now.Add(6 * time.Hour)
	testkit.NoError(t, s.Begin("c", now))
	testkit.NoError(t, s.Fail("c", "no events", now))
	expectState("failing", false, "b", "", "")
	now = now.Add(time.Minute)
	testkit.NoError(t, s.Begin("d", now))
	s.Ask() // Request another training, because d may have missed recent events.
	testkit.NoError(t, s.TakeOver("d", client.ModelVersion{}, now))
	expectState("training", true, "d", "b", "")

	testkit.NoError(t, s.Begin("e", now))
	testkit.NoError(t, s.Serve(1))
	testkit.NoError(t, s.Serve(1))
	expectSuperseded(s.TakeOver("e", client.ModelVersion{}, now))
	now = now.AddDate(1, 0, 0)
	expectState("held", false, "b", "d", "")
	if s.Serve(3) == nil {
		t.Error("Serve accepted a version that does not exist")
	}

	s.Ask()
	testkit.NoError(t, s.Begin("f", now))
	s.Apply(client.ModelSettings{Every: "never", Days: 10})
	expectSuperseded(s.Progress("f", "counts"))
	testkit.NoError(t, s.Begin("g", now))
	testkit.NoError(t, s.TakeOver("g", client.ModelVersion{}, now))
	now = now.AddDate(1, 0, 0)
	expectState("serving", false, "g", "b", "") // The rollback target is b, which was serving, and not the abandoned d.
	checkEqual(t, "version", s.Serving.Version, 3)
}

func TestState_Apply_trainsOnlyForAReason(t *testing.T) {
	t.Parallel()
	var s recommend.State
	now := time.Unix(1_800_000_000, 0)
	s.Apply(client.ModelSettings{Every: "6h"})
	testkit.NoError(t, s.Begin("a", now))
	testkit.NoError(t, s.Fail("a", "no events", now))
	s.Apply(client.ModelSettings{Every: "6h"})
	testkit.NoError(t, s.Begin("b", now))
	testkit.NoError(t, s.TakeOver("b", client.ModelVersion{}, now))
	s.Apply(client.ModelSettings{Every: "never"})
	checkEqual(t, "due when frozen", s.Due(now.AddDate(1, 0, 0)), false)
	s.Apply(client.ModelSettings{Every: "1h"})
	checkEqual(t, "due at once", s.Due(now), false)
	checkEqual(t, "due in an hour", s.Due(now.Add(time.Hour)), true)
}
