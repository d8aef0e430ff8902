package local_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/experiment"
)

const people = 60

var germany = map[string]any{"country": "DE", "age": 34}

// answers asks about the users from one number to another, in all experiments.
func answers(b bed, ask func(context.Context, client.Question) (client.Answer, error), from, to int, attributes map[string]any) []client.Answer {
	b.Helper()
	var all []client.Answer
	for i := from; i < to; i++ {
		all = append(all, must(ask(b.Context(), client.Question{Unit: user(i), Attributes: attributes}))(b))
	}
	return all
}

func (b bed) ask(ctx context.Context, q client.Question) (client.Answer, error) {
	return b.c.Ask(ctx, q)
}

func same(b bed, who string, want, got []client.Answer) {
	b.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		b.Errorf("%s answers otherwise than the node (-node +it):\n%s", who, diff)
	}
}

func TestAsk_matchesNodeWithoutRequests(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	targets := b.c.Targets()
	must(targets.PutSegment(t.Context(), experiment.Segment{Key: "adults", Rule: "age >= 18"}, 0))(t)
	must(targets.PutDomain(t.Context(), experiment.Domain{
		Key: "half", Parent: "everyone", Slots: slots(0, 5000), Holdout: 2000, Values: map[string]experiment.Value{"font": experiment.IntValue(12)},
	}, 0))(t)
	must(targets.CreateLayer(t.Context(), experiment.Layer{Key: "inner", UnitType: "user", Domain: "half"}))(t)
	must(b.c.CreateLayer(t.Context(), "devices", "device"))(t)
	b.start("button", func(d *client.Definition) {
		d.Slots, d.Eligible = slots(0, 6000), `country == "DE" && segment("adults")`
	})
	b.start("badge", func(d *client.Definition) { d.Slots, d.Eligible = slots(6000, 9000), `"vip" in tags` })
	b.start("after", func(d *client.Definition) {
		d.Layer, d.Requires = "inner", []experiment.Requirement{{Experiment: "button", Treatments: []string{"green"}}}
	})
	b.start("icon", func(d *client.Definition) { d.Layer = "devices" })
	s := b.open(local.Options{})

	var questions []client.Question
	for i := range 150 {
		q := client.Question{Unit: user(i), Attributes: []map[string]any{
			germany, nil, {"country": "FR", "age": 34.0, "tags": []string{"vip"}}, {"country": "DE", "age": uint8(40), "tags": nil},
		}[i%4]}
		switch i % 3 {
		case 1:
			q.Units = []client.Unit{{Type: "device", ID: q.Unit.ID}}
		case 2:
			q.Experiments = []string{"after", "icon", "nothing", "after"}
		}
		questions = append(questions, q)
	}
	var got, want []client.Answer
	for _, q := range questions {
		got = append(got, must(s.Ask(t.Context(), q))(t))
	}
	if st := s.Status(); st.Asked != 0 || st.Answered != 150 {
		t.Errorf("Status() = %+v, want all answered by itself", st)
	}
	b.check(s.Flush(t.Context()))
	stored := b.count("assignment")
	for _, q := range questions {
		want = append(want, must(b.ask(t.Context(), q))(t))
	}
	same(b, "the shop", want, got)
	if now := b.count("assignment"); stored != now || stored < 80 {
		t.Errorf("the shop has stored %d assignments, and the node made them %d: want the same, and many", stored, now)
	}
}

// A shop has enrolled units a moment before the edit. Afterwards it, a new shop and the node agree on
// them and on new ones, whatever attributes they come with.
func TestEdits(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(b bed){
		"weights": func(b bed) { b.revise("button", func(d *client.Definition) { d.Treatments[0].Weight = 9 }) },
		"a rule":  func(b bed) { b.revise("button", func(d *client.Definition) { d.Eligible = `country == "FR"` }) },
		"a pause": func(b bed) { b.move("button", client.Pause) },
		"an end that passed": func(b bed) {
			b.revise("button", func(d *client.Definition) { d.End = new(time.Now().Add(-time.Hour)) })
		},
		"a ramp": func(b bed) {
			b.revise("button", func(d *client.Definition) {
				d.Ramp = []experiment.RampStep{{At: time.Now().Add(-time.Hour), Slots: 3000}}
			})
		},
		"slots go to a neighbour": func(b bed) {
			b.revise("button", func(d *client.Definition) { d.Slots = slots(0, 5000) })
			b.start("badge", func(d *client.Definition) { d.Slots = slots(5000, 10000) })
		},
		"stopped and kept": func(b bed) {
			must(b.c.StopExperiment(b.Context(), "button", experiment.Outcome{Keep: true}, 0))(b)
			b.start("badge", nil)
		},
		"a holdout": func(b bed) {
			must(b.c.Targets().PutDomain(b.Context(), experiment.Domain{Key: "everyone", Holdout: 5000}, 0))(b)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t)
			b.start("button", nil)
			old := b.open(local.Options{})
			before := answers(b, old.Ask, 0, people, germany)
			edit(b)
			old.catchUp()
			fresh := b.open(local.Options{})
			got, again := answers(b, fresh.Ask, 0, 2*people, germany), answers(b, old.Ask, 0, 2*people, germany)
			want := answers(b, b.ask, 0, 2*people, germany)
			same(b, "a new shop", want, got)
			same(b, "the shop", want, again)
			for i, a := range before {
				if was, is := word(a.Treatment("button")), word(got[i].Treatment("button")); was != is {
					t.Errorf("%s had %s, and has %s", user(i).ID, was, is)
				}
			}
			if st := fresh.Status(); st.Asked == 0 || st.Asked > people {
				t.Errorf("the new shop has passed on %d questions, want some, and none about new units", st.Asked)
			}
		})
	}
}

func TestAsk_forwardsOnlyFilteredUnitsOnce(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", nil)
	greens := len(slices.DeleteFunc(answers(b, b.ask, 0, people, nil), func(a client.Answer) bool { return a.Treatments[0].Treatment != "green" }))
	b.revise("button", only(0))
	s := b.open(local.Options{})
	round := func() { answers(b, s.Ask, 0, people, nil) }
	if n := s.asks(round); n != greens {
		t.Errorf("%d questions were passed on, want those of the %d who have green", n, greens)
	}
	b.eventually("all are answered from memory", func() bool { return s.asks(round) == 0 })
}

func TestNewRun(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", nil)
	s := b.open(local.Options{})
	answers(b, s.Ask, 0, people, nil)
	b.move("button", client.NewRun)
	s.catchUp()
	got := answers(b, s.Ask, 0, people, nil)
	b.check(s.Flush(t.Context()))
	if n := b.count("assignment"); n != 2*people || s.Status().Asked != 0 {
		t.Errorf("%d assignments and %+v, want those of both runs without a question", n, s.Status())
	}
	same(b, "the shop", answers(b, b.ask, 0, people, nil), got)
}

func TestAsk_withOtherAttributes(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", func(d *client.Definition) { d.Eligible = `country == "DE"` })
	one, other := b.open(local.Options{}), b.open(local.Options{})
	france := map[string]any{"country": "FR"}
	here := one.has(user(1), "button", germany)
	if got := one.has(user(1), "button", nil); got != here {
		t.Errorf("at once and without attributes it has %s, want %s", got, here)
	}
	there := word(must(b.ask(t.Context(), client.Question{Unit: user(2), Attributes: germany}))(t).Treatment("button"))
	b.check(one.Flush(t.Context()))
	other.hear()
	var got []string
	asked := other.asks(func() {
		got = []string{other.has(user(1), "button", france), other.has(user(2), "button", nil), other.has(user(3), "button", france)}
	})
	if want := []string{here, there, "not_eligible"}; !slices.Equal(got, want) || asked != 2 {
		t.Errorf("another shop says %v by %d questions, want %v by 2", got, asked, want)
	}
}

func TestAsk_forwardsWhatNeedsANode(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	targets := b.c.Targets()
	must(targets.PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0))(t)
	must(targets.ListUnits(t.Context(), "staff", "user", []string{"u1"}))(t)
	b.check(b.Store.Feeding().NameAttributes(t.Context(), []string{"plan"}))
	must(b.pool.Exec(t.Context(), `INSERT INTO unit_attribute (unit_key, since, attributes) VALUES ($1, now(), '{"plan": "pro"}')`,
		[16]byte(experiment.Unit(user(1)).Key())))(t)
	for key, change := range map[string]func(*client.Definition){
		"listed": func(d *client.Definition) { d.Eligible = `segment("staff")` }, "fed": func(d *client.Definition) { d.Eligible = `plan == "pro"` },
		"bounded": func(d *client.Definition) { d.MaxUnits = 1000 }, "tried": func(*client.Definition) {},
	} {
		must(b.c.CreateLayer(t.Context(), key, "user"))(t)
		b.start(key, func(d *client.Definition) { only(0)(d); change(d); d.Layer = key })
	}
	s := b.open(local.Options{})
	for _, key := range []string{"listed", "fed", "bounded"} {
		var got string
		if n := s.asks(func() { got = s.has(user(1), key, nil) }); n != 1 || got != "blue" {
			t.Errorf("%s: %s by %d questions, want blue by one", key, got, n)
		}
	}
	if n := s.asks(func() { s.has(user(2), "fed", map[string]any{"plan": "free"}) }); n != 0 {
		t.Error("it asks for an attribute that the question has")
	}
	s.has(user(3), "tried", nil)
	b.check(targets.TryTreatment(t.Context(), "tried", user(3), "green"))
	s.catchUp()
	preview := must(targets.Preview(t.Context(), "tried", "green", 1))(t)
	previewed := must(s.Ask(t.Context(), client.Question{Unit: user(4), Previews: []string{preview.Text}, Experiments: []string{"tried"}}))(t)
	if got := []string{s.has(user(3), "tried", nil), word(previewed.Treatment("tried")), s.has(user(4), "tried", nil)}; !slices.Equal(got, []string{"green", "green", "blue"}) {
		t.Errorf("a tester, somebody with a preview and the same without have %v", got)
	}
	if _, err := s.Treatment(t.Context(), client.Unit{Type: "user", ID: "undefined"}, "tried"); !errors.As(err, new(*client.Problem)) {
		t.Errorf("Treatment() of no id = %v, want the node's refusal", err)
	}
}

func TestImports(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", only(0))
	s := b.open(local.Options{})
	s.has(user(1), "button", nil) // and not yet stored
	part := client.AssignmentImport{Experiment: "button", UnitType: "user", Rows: []client.ImportedAssignment{
		{Unit: "u1", Treatment: "green"}, {Unit: "u2", Treatment: "green"},
	}}
	r := must(b.c.LoadAssignments(t.Context(), client.ImportPart{Import: uuid.NewString(), No: 1, Last: true}, part))(t)
	if r.Inserted != 1 || len(r.Rejected) != 1 {
		t.Errorf("LoadAssignments() = %+v, want it to find what the shop has decided", r)
	}
	for _, when := range []string{"at once", "with the layer"} {
		if got := []string{s.has(user(1), "button", nil), s.has(user(2), "button", nil)}; !slices.Equal(got, []string{"blue", "green"}) {
			t.Errorf("%s: %v, want blue and green", when, got)
		}
		must(b.pool.Exec(t.Context(), "DELETE FROM lease_recall"))(t) // no more parts come
		s.catchUp()
	}
}

func TestAlias(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", nil)
	one, other := b.open(local.Options{}), b.open(local.Options{})
	const n = 20
	var had []string
	for i := range n {
		had = append(had, one.has(user(i), "button", nil))
		b.check(one.Alias(t.Context(), user(i), user(n+i)))
		if got := one.has(user(n+i), "button", nil); got != had[i] {
			t.Errorf("signed in, %d has %s, want %s", i, got, had[i])
		}
	}
	other.hear()
	for _, s := range []shop{other, b.open(local.Options{})} {
		for i := range n {
			if got := s.has(user(n+i), "button", nil); got != had[i] {
				t.Errorf("elsewhere, %d has %s, want %s", i, got, had[i])
			}
		}
	}
}

// The join comes by another way, before the decisions are stored.
func TestAlias_beforeTheDecision(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", nil)
	s := b.open(local.Options{})
	s.line.mute.Store(true)
	const n = 20
	had := answers(b, s.Ask, 0, n, nil)
	for i := range n {
		b.check(b.c.Alias(t.Context(), user(i), user(n+i)))
	}
	s.line.mute.Store(false)
	b.check(s.Flush(t.Context()))
	same(b, "the shop", answers(b, b.ask, n, 2*n, nil), had)
}

func TestErasedUnitIsStoredAgain(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", nil)
	s := b.open(local.Options{})
	s.has(user(1), "button", nil)
	b.check(s.Flush(t.Context()))
	must(b.Store.ForgetUnit(t.Context(), experiment.Unit(user(1))))(t)
	s.catchUp()
	b.check(s.Expose(user(1), must(s.Treatment(t.Context(), user(1), "button"))(t)))
	b.check(s.Close(t.Context()))
	if h := must(b.c.UnitHistory(t.Context(), user(1)))(t); len(h.Assignments) != 1 || h.Assignments[0].ExposedAt == nil {
		t.Errorf("UnitHistory() = %+v, want an assignment and its exposure", h)
	}
	if leases := must(b.c.Leases().List(t.Context()))(t); len(leases) != 0 {
		t.Errorf("after Close there are the leases %+v", leases)
	}
}
