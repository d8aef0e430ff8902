package oracle_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/simulation/oracle"
	"github.com/xpd-platform/xpd/simulation/world"
)

// An application with local evaluation enrolls a unit at second 1. The cases cover the responses that an application
// may give at second 10.
func TestJudge_shops(t *testing.T) {
	t.Parallel()
	w := world.World{Seed: 1, People: 10, Start: time.Unix(1_800_000_000, 0), Duration: time.Hour}
	at := func(second int) time.Time { return w.Start.Add(time.Duration(second) * time.Second) }
	for name, c := range map[string]struct {
		stored, weight int // the second at which the assignment is stored; the weight that an edit at second 8 sets
		shop           oracle.Shop
		reason         experiment.Reason
		wrong          string
	}{
		"turned away before it is stored":     {shop: oracle.Shop{Heard: at(9)}, reason: "rule_failed"},
		"turned away before that is heard of": {stored: 5, shop: oracle.Shop{Heard: at(4)}, reason: "rule_failed"},
		"turned away after that":              {stored: 5, shop: oracle.Shop{Heard: at(9)}, reason: "rule_failed", wrong: "reasons fit the rules"},
		"turned away by the same process":     {shop: oracle.Shop{Name: "first", Heard: at(9)}, reason: "rule_failed", wrong: "reasons fit the rules"},
		"not known after the lease":           {shop: oracle.Shop{Lapsed: true, Heard: at(0)}, reason: "lease_ended"},
		"not known within the lease":          {shop: oracle.Shop{Heard: at(9)}, reason: "lease_ended", wrong: "edits wait for leases"},
		"forgotten after the lease":           {shop: oracle.Shop{Name: "first", Lapsed: true, Heard: at(0)}, reason: "lease_ended", wrong: "edits wait for leases"},
		"an edit that redraws nothing":        {weight: 1, shop: oracle.Shop{Heard: at(7)}, reason: "assigned"},
		"an edit that has not waited":         {weight: 2, shop: oracle.Shop{Heard: at(7)}, reason: "assigned", wrong: "edits wait for leases"},
	} {
		j := oracle.New(w, world.Opening{Layers: []experiment.Layer{{Key: "l", UnitType: world.User}}})
		edit := func(version int64, weight, second int) {
			j.Edited(client.Experiment{Version: version, State: "running", Run: &client.Run{No: 1}, Definition: client.Definition{
				Key: "e", Layer: "l", Slots: world.AllSlots(), Eligible: "age >= 18", Treatments: []client.Arm{{Key: "a", Weight: weight}},
			}}, at(second), at(second))
		}
		answer := func(second int, shop oracle.Shop, age int, got ...client.Treatment) {
			j.Answer(oracle.Question{Person: w.Person(0), Attributes: world.Attributes{Age: age}, Began: at(second), Ended: at(second), Shop: &shop}, client.Answer{Treatments: got})
		}
		edit(1, 1, 0)
		told := client.Treatment{Experiment: "e", Treatment: "a", Reason: "assigned", Run: 1, Version: 1}
		answer(1, oracle.Shop{Name: "first", Heard: at(1)}, 30, told)
		answer(max(c.stored, 1), oracle.Shop{Name: "first", Stored: at(c.stored)}, 30)
		if c.weight > 0 {
			edit(2, c.weight, 8)
		}
		if c.reason != told.Reason {
			told = client.Treatment{Experiment: "e", Reason: c.reason, Version: 1}
		}
		answer(10, c.shop, 0, told)
		if c.wrong == "" && len(j.Found) > 0 || c.wrong != "" && j.Wrong[c.wrong] != 1 {
			t.Errorf("%s: found %v, want %q", name, j.Found, c.wrong)
		}
	}
}
