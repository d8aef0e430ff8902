package oracle_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/oracle"
	"github.com/xpd-platform/xpd/simulation/world"
)

func TestJudge_Losses(t *testing.T) {
	t.Parallel()
	w := world.World{Seed: 1, People: 10, Start: time.Unix(1_800_000_000, 0), Duration: time.Hour}
	j, p := oracle.New(w, world.Opening{}), w.Person(0)
	for i, at := range []time.Time{w.Start, w.Start.Add(10 * time.Minute)} {
		j.Edited(client.Experiment{Definition: client.Definition{Key: "button"}, Version: int64(i + 1), Run: &client.Run{No: i + 1}}, at, at)
	}
	seen := []client.Treatment{{Experiment: "button", Reason: "assigned", Run: 1}}
	j.Saw(p, seen, w.Start.Add(9*time.Minute))
	j.Saw(p, seen, w.Start.Add(10*time.Minute-time.Second)) // This exposure may have raced with the new run.
	j.Acted(p, oracle.Happened{Event: world.Event{ID: "stored"}})
	j.Acted(p, oracle.Happened{Event: world.Event{ID: "lost"}})
	j.StoredEvents(map[string]bool{"stored": true})
	j.Finish()
	if taken, lost := j.Losses(); taken != 3 || lost != 2 {
		t.Errorf("Losses() = %d, %d, want an exposure and an event of 3", taken, lost)
	}
}

func TestJudge_Losses_leaveOutWhatNobodyWasTold(t *testing.T) {
	t.Parallel()
	w := world.World{Seed: 1, People: 10, Start: time.Unix(1_800_000_000, 0), Duration: time.Hour}
	j, patient, stranger := oracle.New(w, world.Opening{}), w.Person(0), w.Person(1)
	j.Edited(client.Experiment{Definition: client.Definition{Key: "button"}, Version: 1}, w.Start, w.Start)
	j.Unanswered(oracle.Question{Person: patient})
	j.Stored([]client.ExportedAssignment{
		{Experiment: "button", UnitType: patient.User.Type, Unit: patient.User.ID},
		{Experiment: "button", UnitType: stranger.User.Type, Unit: stranger.User.ID},
	})
	if _, lost := j.Losses(); lost != 0 || len(j.Found) != 1 {
		t.Errorf("%d are lost, with the findings %v; want no loss, and a finding for the unit that made no request", lost, j.Found)
	}
}
