package local_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const userCount = 60

var germany = map[string]any{"country": "DE", "age": 34}

// evaluateUsers evaluates all experiments for the users with numbers in the range [from, to).
func evaluateUsers(b testEnv, evaluate func(context.Context, client.Question) (client.Answer, error), from, to int, attributes map[string]any) []client.Answer {
	b.Helper()
	var all []client.Answer
	for i := from; i < to; i++ {
		all = append(all, testkit.Must(evaluate(b.Context(), client.Question{Unit: user(i), Attributes: attributes}))(b))
	}
	return all
}

func (b testEnv) askNode(ctx context.Context, q client.Question) (client.Answer, error) {
	return b.c.Ask(ctx, q)
}

func wantSameAnswers(b testEnv, who string, want, got []client.Answer) {
	b.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		b.Errorf("%s responds differently from the node (-node +process):\n%s", who, diff)
	}
}

func TestAsk_matchesNodeWithoutRequests(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	targets := b.c.Targets()
	testkit.Must(targets.PutSegment(t.Context(), experiment.Segment{Key: "adults", Rule: "age >= 18"}, 0))(t)
	testkit.Must(targets.PutDomain(t.Context(), experiment.Domain{
		Key: "half", Parent: "everyone", Slots: slots(0, 5000), Holdout: 2000, Values: map[string]experiment.Value{"font": experiment.IntValue(12)},
	}, 0))(t)
	testkit.Must(targets.CreateLayer(t.Context(), experiment.Layer{Key: "inner", UnitType: "user", Domain: "half"}))(t)
	testkit.Must(b.c.CreateLayer(t.Context(), "devices", "device"))(t)
	b.startExperiment("button", func(d *client.Definition) {
		d.Slots, d.Eligible = slots(0, 6000), `country == "DE" && segment("adults")`
	})
	b.startExperiment("badge", func(d *client.Definition) { d.Slots, d.Eligible = slots(6000, 9000), `"vip" in tags` })
	b.startExperiment("after", func(d *client.Definition) {
		d.Layer, d.Requires = "inner", []experiment.Requirement{{Experiment: "button", Treatments: []string{"green"}}}
	})
	b.startExperiment("icon", func(d *client.Definition) { d.Layer = "devices" })
	s := b.openProcess(local.Options{})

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
		got = append(got, testkit.Must(s.Ask(t.Context(), q))(t))
	}
	if st := s.Status(); st.Asked != 0 || st.Answered != 150 {
		t.Errorf("Status() = %+v, want all requests evaluated locally", st)
	}
	testkit.NoError(b, s.Flush(t.Context()))
	stored := b.countRows("assignment")
	for _, q := range questions {
		want = append(want, testkit.Must(b.askNode(t.Context(), q))(t))
	}
	wantSameAnswers(b, "the process", want, got)
	if now := b.countRows("assignment"); stored != now || stored < 80 {
		t.Errorf("the process stored %d assignments, and there are %d after the node's evaluation, want the same number and at least 80", stored, now)
	}
}

// A process enrolls units just before an edit. After the edit, those units keep their treatments. The process, a new
// process and the node also agree on both the enrolled and new units.
func TestEdits(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(b testEnv){
		"weights": func(b testEnv) {
			b.reviseExperiment("button", func(d *client.Definition) { d.Treatments[0].Weight = 9 })
		},
		"a rule": func(b testEnv) {
			b.reviseExperiment("button", func(d *client.Definition) { d.Eligible = `country == "FR"` })
		},
		"a pause": func(b testEnv) { b.moveExperiment("button", client.Pause) },
		"an end that passed": func(b testEnv) {
			b.reviseExperiment("button", func(d *client.Definition) { d.End = new(time.Now().Add(-time.Hour)) })
		},
		"a ramp": func(b testEnv) {
			b.reviseExperiment("button", func(d *client.Definition) {
				d.Ramp = []experiment.RampStep{{At: time.Now().Add(-time.Hour), Slots: 3000}}
			})
		},
		"slots go to a neighbour": func(b testEnv) {
			b.reviseExperiment("button", func(d *client.Definition) { d.Slots = slots(0, 5000) })
			b.startExperiment("badge", func(d *client.Definition) { d.Slots = slots(5000, 10000) })
		},
		"stopped and kept": func(b testEnv) {
			testkit.Must(b.c.StopExperiment(b.Context(), "button", experiment.Outcome{Keep: true}, 0))(b)
			b.startExperiment("badge", nil)
		},
		"a holdout": func(b testEnv) {
			testkit.Must(b.c.Targets().PutDomain(b.Context(), experiment.Domain{Key: "everyone", Holdout: 5000}, 0))(b)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newTestEnv(t)
			b.startExperiment("button", nil)
			old := b.openProcess(local.Options{})
			before := evaluateUsers(b, old.Ask, 0, userCount, germany)
			edit(b)
			old.waitUntilCurrent()
			fresh := b.openProcess(local.Options{})
			got, again := evaluateUsers(b, fresh.Ask, 0, 2*userCount, germany), evaluateUsers(b, old.Ask, 0, 2*userCount, germany)
			want := evaluateUsers(b, b.askNode, 0, 2*userCount, germany)
			wantSameAnswers(b, "a new process", want, got)
			wantSameAnswers(b, "the old process", want, again)
			for i, a := range before {
				if was, is := treatmentOrReason(a.Treatment("button")), treatmentOrReason(got[i].Treatment("button")); was != is {
					t.Errorf("the treatment of %s changed from %s to %s", user(i).ID, was, is)
				}
			}
			if st := fresh.Status(); st.Asked == 0 || st.Asked > userCount {
				t.Errorf("the new process forwarded %d requests, want some, but none for new units", st.Asked)
			}
		})
	}
}

func TestAsk_forwardsOnlyFilteredUnitsOnce(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", nil)
	greens := len(slices.DeleteFunc(evaluateUsers(b, b.askNode, 0, userCount, nil), func(a client.Answer) bool { return a.Treatments[0].Treatment != "green" }))
	b.reviseExperiment("button", assignOnly(0))
	s := b.openProcess(local.Options{})
	round := func() { evaluateUsers(b, s.Ask, 0, userCount, nil) }
	if n := s.countForwarded(round); n != greens {
		t.Errorf("%d requests were forwarded, want one for each of the %d units with green", n, greens)
	}
	testkit.Await(b, "all units are served from the cache", func() bool { return s.countForwarded(round) == 0 })
}

func TestAsk_sendsOnlyKeptAttributes(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", func(d *client.Definition) { d.KeepAttributes = []string{"country", "seats", "tags"} })
	s := b.openProcess(local.Options{})
	attributes := map[string]any{"country": `"Ö"`, "seats": 1<<62 + 1, "tags": []string{"new"}, "email": "ann@shop.example"}
	forwarded := s.countForwarded(func() { s.treatmentOf(user(1), "button", attributes) })
	attributes["country"] = "changed before the upload"
	testkit.NoError(b, s.Flush(t.Context()))
	got := testkit.Must(b.c.UnitHistory(t.Context(), user(1)))(t).Assignments[0].Attributes
	if want := `&map[country:"Ö" seats:4611686018427387905]`; fmt.Sprint(got) != want || forwarded != 0 {
		t.Errorf("the history has the attributes %v after %d forwarded requests, want %s after none", got, forwarded, want)
	}
}

func TestNewRun(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", nil)
	s := b.openProcess(local.Options{})
	evaluateUsers(b, s.Ask, 0, userCount, nil)
	b.moveExperiment("button", client.NewRun)
	s.waitUntilCurrent()
	got := evaluateUsers(b, s.Ask, 0, userCount, nil)
	testkit.NoError(b, s.Flush(t.Context()))
	if n := b.countRows("assignment"); n != 2*userCount || s.Status().Asked != 0 {
		t.Errorf("%d assignments and %+v, want those of both runs without a forwarded request", n, s.Status())
	}
	wantSameAnswers(b, "the process", evaluateUsers(b, b.askNode, 0, userCount, nil), got)
}

func TestAsk_withOtherAttributes(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", func(d *client.Definition) { d.Eligible = `country == "DE"` })
	one, other := b.openProcess(local.Options{}), b.openProcess(local.Options{})
	france := map[string]any{"country": "FR"}
	here := one.treatmentOf(user(1), "button", germany)
	if got := one.treatmentOf(user(1), "button", nil); got != here {
		t.Errorf("in the next request, without attributes, the unit has %s, want %s", got, here)
	}
	there := treatmentOrReason(testkit.Must(b.askNode(t.Context(), client.Question{Unit: user(2), Attributes: germany}))(t).Treatment("button"))
	testkit.NoError(b, one.Flush(t.Context()))
	other.waitForRenewal()
	var got []string
	asked := other.countForwarded(func() {
		got = []string{other.treatmentOf(user(1), "button", france), other.treatmentOf(user(2), "button", nil), other.treatmentOf(user(3), "button", france)}
	})
	if want := []string{here, there, "not_eligible"}; !slices.Equal(got, want) || asked != 2 {
		t.Errorf("another process returns %v with %d forwarded requests, want %v with 2", got, asked, want)
	}
}

func TestAsk_forwardsWhatNeedsANode(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	targets := b.c.Targets()
	testkit.Must(targets.PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0))(t)
	testkit.Must(targets.ListUnits(t.Context(), "staff", "user", []string{"u1"}))(t)
	testkit.NoError(b, b.Store.Feeding().NameAttributes(t.Context(), []string{"plan"}))
	testkit.Must(b.pool.Exec(t.Context(), `INSERT INTO unit_attribute (unit_key, since, attributes) VALUES ($1, now(), '{"plan": "pro"}')`,
		[16]byte(experiment.Unit(user(1)).Key())))(t)
	for key, change := range map[string]func(*client.Definition){
		"listed": func(d *client.Definition) { d.Eligible = `segment("staff")` }, "fed": func(d *client.Definition) { d.Eligible = `plan == "pro"` },
		"bounded": func(d *client.Definition) { d.MaxUnits = 1000 }, "tried": func(*client.Definition) {},
	} {
		testkit.Must(b.c.CreateLayer(t.Context(), key, "user"))(t)
		b.startExperiment(key, func(d *client.Definition) { assignOnly(0)(d); change(d); d.Layer = key })
	}
	s := b.openProcess(local.Options{})
	for key, forwarded := range map[string]int{"listed": 0, "fed": 1, "bounded": 1} {
		var got string
		if n := s.countForwarded(func() { got = s.treatmentOf(user(1), key, nil) }); n != forwarded || got != "blue" {
			t.Errorf("%s: %s with %d forwarded requests, want blue with %d", key, got, n, forwarded)
		}
	}
	if n := s.countForwarded(func() { s.treatmentOf(user(2), "fed", map[string]any{"plan": "free"}) }); n != 0 {
		t.Error("the process forwarded a request that already contains the attribute")
	}
	s.treatmentOf(user(3), "tried", nil)
	testkit.NoError(b, targets.TryTreatment(t.Context(), "tried", user(3), "green"))
	s.waitUntilCurrent()
	preview := testkit.Must(targets.Preview(t.Context(), "tried", "green", 1))(t)
	previewed := testkit.Must(s.Ask(t.Context(), client.Question{Unit: user(4), Previews: []string{preview.Text}, Experiments: []string{"tried"}}))(t)
	if got := []string{s.treatmentOf(user(3), "tried", nil), treatmentOrReason(previewed.Treatment("tried")), s.treatmentOf(user(4), "tried", nil)}; !slices.Equal(got, []string{"green", "green", "blue"}) {
		t.Errorf("a tester, a unit with a preview, and the same unit without it have %v", got)
	}
	if _, err := s.Treatment(t.Context(), client.Unit{Type: "user", ID: "undefined"}, "tried"); !errors.As(err, new(*client.Problem)) {
		t.Errorf("Treatment() with a placeholder ID = %v, want the node's refusal", err)
	}
}

func TestImports(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", assignOnly(0))
	s := b.openProcess(local.Options{})
	s.treatmentOf(user(1), "button", nil) // This assignment is not stored yet.
	part := client.AssignmentImport{Experiment: "button", UnitType: "user", Rows: []client.ImportedAssignment{
		{Unit: "u1", Treatment: "green"}, {Unit: "u2", Treatment: "green"},
	}}
	r := testkit.Must(b.c.LoadAssignments(t.Context(), client.ImportPart{Import: uuid.NewString(), No: 1, Last: true}, part))(t)
	if r.Inserted != 1 || len(r.Rejected) != 1 {
		t.Errorf("LoadAssignments() = %+v, want a conflict with the local assignment of u1", r)
	}
	for _, when := range []string{"right after the import", "after the process holds the layer again"} {
		if got := []string{s.treatmentOf(user(1), "button", nil), s.treatmentOf(user(2), "button", nil)}; !slices.Equal(got, []string{"blue", "green"}) {
			t.Errorf("%s: %v, want blue and green", when, got)
		}
		testkit.Must(b.pool.Exec(t.Context(), "DELETE FROM lease_recall"))(t) // End the recall, because no more parts follow.
		s.waitUntilCurrent()
	}
}

func TestAlias(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", nil)
	one, other := b.openProcess(local.Options{}), b.openProcess(local.Options{})
	const n = 20
	var had []string
	for i := range n {
		had = append(had, one.treatmentOf(user(i), "button", nil))
		testkit.NoError(b, one.Alias(t.Context(), user(i), user(n+i)))
		if got := one.treatmentOf(user(n+i), "button", nil); got != had[i] {
			t.Errorf("after sign-in, user %d has %s, want %s", i, got, had[i])
		}
	}
	other.waitForRenewal()
	for _, s := range []process{other, b.openProcess(local.Options{})} {
		for i := range n {
			if got := s.treatmentOf(user(n+i), "button", nil); got != had[i] {
				t.Errorf("in another process, user %d has %s, want %s", i, got, had[i])
			}
		}
	}
}

// Another client creates the aliases before the process has stored its decisions.
func TestAlias_beforeTheDecision(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", nil)
	s := b.openProcess(local.Options{})
	s.transport.dropDecisions.Store(true)
	const n = 20
	had := evaluateUsers(b, s.Ask, 0, n, nil)
	for i := range n {
		testkit.NoError(b, b.c.Alias(t.Context(), user(i), user(n+i)))
	}
	s.transport.dropDecisions.Store(false)
	testkit.NoError(b, s.Flush(t.Context()))
	wantSameAnswers(b, "the process", evaluateUsers(b, b.askNode, n, 2*n, nil), had)
}

func TestErasedUnitIsStoredAgain(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", nil)
	s := b.openProcess(local.Options{})
	s.treatmentOf(user(1), "button", nil)
	testkit.NoError(b, s.Flush(t.Context()))
	testkit.Must(b.Store.ForgetUnit(t.Context(), experiment.Unit(user(1))))(t)
	s.waitUntilCurrent()
	testkit.NoError(b, s.Expose(user(1), testkit.Must(s.Treatment(t.Context(), user(1), "button"))(t)))
	testkit.NoError(b, s.Close(t.Context()))
	if h := testkit.Must(b.c.UnitHistory(t.Context(), user(1)))(t); len(h.Assignments) != 1 || h.Assignments[0].ExposedAt == nil {
		t.Errorf("UnitHistory() = %+v, want an assignment and its exposure", h)
	}
	if leases := testkit.Must(b.c.Leases().List(t.Context()))(t); len(leases) != 0 {
		t.Errorf("leases remain after Close: %+v", leases)
	}
}
