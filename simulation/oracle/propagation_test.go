package oracle_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/simulation/oracle"
	"github.com/xpd-platform/xpd/simulation/world"
)

// A node polls for definitions, so a new experiment reaches the node as late as any other edit.
func TestJudge_nodeLearnsOfNewExperimentWithDelay(t *testing.T) {
	t.Parallel()
	w := world.World{Seed: 1, People: 10, Start: time.Unix(1_800_000_000, 0), Duration: time.Hour}
	for milliseconds, wantWrong := range map[int]int{100: 0, 10_000: 1} {
		delay := time.Duration(milliseconds) * time.Millisecond
		j := oracle.New(w, world.Opening{Layers: []experiment.Layer{{Key: "l", UnitType: world.User}}})
		j.Edited(client.Experiment{Version: 1, State: "draft", Definition: client.Definition{Key: "e", Layer: "l"}}, w.Start, w.Start)
		at := w.Start.Add(delay)
		j.Answer(oracle.Question{Person: w.Person(0), Began: at, Ended: at}, client.Answer{
			Treatments: []client.Treatment{{Experiment: "e", Reason: experiment.ReasonUnknownExperiment}},
		})
		if len(j.Found) != wantWrong {
			t.Errorf("unknown_experiment %s after the creation: found %v, want %d violations", delay, j.Found, wantWrong)
		}
	}
}
