package recommend_test

import (
	"errors"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/recommend"
)

func TestState(t *testing.T) {
	t.Parallel()
	var s recommend.State
	now := today
	is := func(state string, due bool, kept ...string) {
		t.Helper()
		same(t, "state", s.Shown("m").State, state)
		same(t, "due", s.Due(now), due)
		same(t, "kept", s.Kept(), kept)
	}
	superseded := func(err error) {
		t.Helper()
		if !errors.Is(err, recommend.ErrSuperseded) {
			t.Errorf("%v, want ErrSuperseded", err)
		}
	}
	s.Apply(client.ModelSettings{Every: "6h"})
	must(t, s.Begin("a", now))
	must(t, s.Begin("b", now)) // on the next primary
	superseded(s.TakeOver("a", client.ModelVersion{}, now))
	superseded(s.Fail("a", "lost", now))
	must(t, s.TakeOver("b", client.ModelVersion{}, now))
	must(t, s.TakeOver("b", client.ModelVersion{}, now)) // its answer was lost
	s.Apply(client.ModelSettings{Every: "6h"})
	is("serving", false, "b", "", "")
	superseded(s.Begin("early", now))

	now = now.Add(6 * time.Hour)
	must(t, s.Begin("c", now))
	must(t, s.Fail("c", "no events", now))
	is("failing", false, "b", "", "")
	now = now.Add(time.Minute)
	must(t, s.Begin("d", now))
	s.Ask() // of events that d may not have seen
	must(t, s.TakeOver("d", client.ModelVersion{}, now))
	is("training", true, "d", "b", "")

	must(t, s.Begin("e", now))
	must(t, s.Serve(1))
	must(t, s.Serve(1))
	superseded(s.TakeOver("e", client.ModelVersion{}, now))
	now = now.AddDate(1, 0, 0)
	is("held", false, "b", "d", "")
	if s.Serve(3) == nil {
		t.Error("a version serves that there is not")
	}

	s.Ask()
	must(t, s.Begin("f", now))
	s.Apply(client.ModelSettings{Every: "never", Days: 10})
	superseded(s.Progress("f", "counts"))
	must(t, s.Begin("g", now))
	must(t, s.TakeOver("g", client.ModelVersion{}, now))
	now = now.AddDate(1, 0, 0)
	is("serving", false, "g", "b", "") // the way back is the one that served, not the one that was given up
	same(t, "version", s.Serving.Version, 3)
}

func TestState_Apply_trainsOnlyForAReason(t *testing.T) {
	t.Parallel()
	var s recommend.State
	now := time.Unix(1_800_000_000, 0)
	s.Apply(client.ModelSettings{Every: "6h"})
	must(t, s.Begin("a", now))
	must(t, s.Fail("a", "no events", now))
	s.Apply(client.ModelSettings{Every: "6h"})
	must(t, s.Begin("b", now))
	must(t, s.TakeOver("b", client.ModelVersion{}, now))
	s.Apply(client.ModelSettings{Every: "never"})
	same(t, "due when frozen", s.Due(now.AddDate(1, 0, 0)), false)
	s.Apply(client.ModelSettings{Every: "1h"})
	same(t, "due at once", s.Due(now), false)
	same(t, "due in an hour", s.Due(now.Add(time.Hour)), true)
}
