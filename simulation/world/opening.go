package world

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// Opening is the initial state of a world (a simulated workload), before the first user visits.
type Opening struct {
	Domains  []experiment.Domain
	Segments []Segment
	Layers   []experiment.Layer
	Edits    []Edit   // the edits that create and start the first experiments
	Testers  []Tester // forced treatments, which are set while the experiment is a draft
}

// Segment is an audience segment that is defined by a list of user IDs.
type Segment struct {
	Key   string
	Users []string
}

// Tester is a unit with a forced treatment.
type Tester struct {
	Unit       client.Unit
	Experiment string
	Treatment  string
}

// holdout is the size of the domain's holdout, out of SlotCount.
const holdout = 1500

// Opening returns the initial state, and the Experimenter that generates later edits of the experiments. The argument free
// lists the slots of the root domain "everyone" that the world may use for its own domain.
func (w World) Opening(free Slots) (Opening, *Experimenter) {
	e := &Experimenter{w: w, rng: w.rng(streamEdits, 0)}
	key := func(name string) string { return w.Name() + "-" + name }
	o := Opening{
		Segments: []Segment{{Key: key("staff"), Users: w.staffIDs()}},
		Domains:  []experiment.Domain{{Key: key("redesign"), Parent: experiment.EveryoneDomain, Slots: free.First(SlotCount / 2), Holdout: holdout}},
	}
	for _, l := range []experiment.Layer{
		{Key: key("checkout"), UnitType: User},
		{Key: key("search"), UnitType: User},
		{Key: key("offers"), UnitType: User},
		{Key: key("home"), UnitType: User, Domain: key("redesign")},
		{Key: key("app"), UnitType: Device},
	} {
		o.Layers = append(o.Layers, l)
		e.layers = append(e.layers, l)
	}
	for _, d := range w.firstExperiments(key) {
		x := e.create(d)
		o.Edits = append(o.Edits, x, e.step(e.find(d.Key), client.Start))
	}
	for no := range w.People {
		if p := w.Person(no); p.Kind == Staff && no%2 == 0 {
			o.Testers = append(o.Testers, Tester{p.User, key("button"), "green"})
		}
		if len(o.Testers) == maxTesters {
			break
		}
	}
	return o, e
}

const maxTesters = 20

// staffIDs returns the user IDs of the staff members, and one ID that belongs to no user, so that the list is never empty.
func (w World) staffIDs() []string {
	ids := []string{"nobody-" + w.Name()}
	for no := range w.People {
		if p := w.Person(no); p.Kind == Staff {
			ids = append(ids, p.User.ID)
		}
	}
	return ids
}

// firstExperiments returns one experiment of each kind, each with enough traffic for the statistical tests. key adds the world's
// prefix to a name.
func (w World) firstExperiments(key func(string) string) []client.Definition {
	slots := func(from, to int) []client.Slots { return []client.Slots{{From: from, To: to}} }
	at := func(share float64) time.Time { return w.timeAt(time.Duration(share * float64(w.Duration))) }
	return []client.Definition{
		{Key: key("button"), Layer: key("checkout"), Slots: slots(0, 5000), Treatments: newTreatments("button", 1, 1)},
		{Key: key("shipping"), Layer: key("checkout"), Slots: slots(5000, 8000), Treatments: newTreatments("shipping", 3, 1)},
		{Key: key("columns"), Layer: key("search"), Slots: slots(0, 7000), Treatments: newTreatments("columns", 2, 1, 1)},
		{
			Key: key("teaser"), Layer: key("offers"), Slots: slots(0, 6000), Factors: factors(),
			Requires: []experiment.Requirement{{Experiment: key("columns")}}, Treatments: factorialTreatments(),
		},
		{
			Key: key("gift"), Layer: key("offers"), Slots: slots(6000, 9000), Treatments: newTreatments("gift", 1, 1),
			Eligible: fmt.Sprintf(`country == "DE" && !segment(%q)`, key("staff")),
		},
		{Key: key("banner"), Layer: key("home"), Slots: slots(0, 8000), Treatments: newTreatments("banner", 1, 1)},
		{
			Key: key("same"), Layer: key("app"), Slots: slots(0, 8000), AA: true,
			Treatments: []client.Arm{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}},
			Ramp:       []experiment.RampStep{{At: at(-0.01), Slots: 2000}, {At: at(0.2), Slots: 8000}},
		},
	}
}

// timeAt returns the time d after the start, truncated so that PostgreSQL stores it exactly.
func (w World) timeAt(d time.Duration) time.Time {
	return w.Start.Add(d).UTC().Truncate(time.Millisecond)
}

// newTreatments returns one treatment for each weight. Each treatment sets the parameter called name to its own key.
func newTreatments(name string, weights ...int) []client.Arm {
	keys := []string{"blue", "green", "red", "grey", "pink", "black", "white", "brown"}
	out := make([]client.Arm, len(weights))
	for i, w := range weights {
		out[i] = client.Arm{Key: keys[i], Control: i == 0, Weight: w, Values: map[string]experiment.Value{name: experiment.StringValue(keys[i])}}
	}
	return out
}

func factors() []experiment.Factor {
	return []experiment.Factor{
		{Name: "teaser.colour", Levels: []experiment.Value{experiment.StringValue("red"), experiment.StringValue("blue")}},
		{Name: "teaser.lines", Levels: []experiment.Value{experiment.IntValue(1), experiment.IntValue(2)}},
	}
}

// factorialTreatments returns a treatment for each combination of factor levels.
func factorialTreatments() []client.Arm {
	f := factors()
	var out []client.Arm
	for i, colour := range f[0].Levels {
		for j, lines := range f[1].Levels {
			out = append(out, client.Arm{
				Key: fmt.Sprintf("cell-%d-%d", i+1, j+1), Control: len(out) == 0, Weight: 1,
				Values: map[string]experiment.Value{f[0].Name: colour, f[1].Name: lines},
			})
		}
	}
	return out
}

func metrics() []client.Metric {
	return []client.Metric{
		{Key: "buyers", Kind: experiment.MetricConversion, Event: Purchase},
		{Key: "sales", Kind: experiment.MetricSales, Event: Purchase},
		{Key: "carts", Kind: experiment.MetricConversion, Event: Cart},
		{Key: "stars", Kind: experiment.MetricMean, Event: Rating},
	}
}
