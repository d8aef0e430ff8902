package report_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// All visitors have an account with the same history, and only those who buy sign in.
func TestSignIns_atTheCheckout(t *testing.T) {
	t.Parallel()
	withCUPED := func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", BaselineDays: 14}}
	}
	runOnBothEngines(t, withCUPED, func(s *story) {
		s.runStore(s.t)
		var events []experiment.Event
		for treatment, buyers := range map[string]int{"a": 10, "b": 50} {
			for i, id := range s.exposeNewUnits(treatment, 100) {
				events = append(events, withTier(purchase("account "+id, s.now().Add(-48*time.Hour), 100, "EUR"), "gold"))
				if i%2 == 0 { // The visitor's own history is the same in both treatments.
					events = append(events, purchase(id, s.now().Add(-24*time.Hour), 100, "EUR"))
				}
				if i < buyers {
					events = append(events, purchase("account "+id, s.now().Add(time.Minute), 100, "EUR"))
					s.mergeIdentities(s.t, id, "account "+id)
				}
			}
		}
		s.importEvents(s.t, events...)
		s.advanceClock(time.Hour)
		r := testkit.Must(s.ReportWith(s.t.Context(), "button", report.Settings{By: "tier"}))(s.t)
		if c := r.Metrics[0].Results[1].Comparison; c.Adjusted != nil && math.Abs(c.Adjusted.Difference.Estimate.Value-40) > 1e-9 || r.Checks.Before.Alarm {
			s.t.Errorf("the adjusted comparison is %+v and the balance check is %+v, want the difference 40 and no alarm", c.Adjusted, r.Checks.Before)
		}
		if got := strings.Join(r.Warnings, " "); !strings.Contains(got, "The values of the property tier differ between the treatments") {
			s.t.Errorf("the warnings do not mention the breakdown: %s", got)
		}
	})
}

func TestSignIns_onTwoDevices(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		a, b     int
		isUneven bool
	}{"equal weights": {500, 500, false}, "uneven weights": {900, 100, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStory(t, func(d *experiment.Definition) { d.Treatments[0].Weight, d.Treatments[1].Weight = tt.a/100, tt.b/100 })
			s.runStore(t)
			a, b := s.exposeNewUnits("a", tt.a), s.exposeNewUnits("b", tt.b)
			s.recordPurchases(s.now().Add(time.Minute), slices.Concat(a[50:70], b[50:70])...)
			s.advanceClock(time.Hour)
			// Each group has as many second devices in the other treatment as the other group.
			for treatment, phones := range map[string][]string{"b": a, "a": b} {
				for i, laptop := range s.exposeNewUnits(treatment, 15) {
					s.mergeIdentities(t, laptop, phones[i])
				}
			}
			r := s.readCurrentReport()
			if r.LeftOut.IsUneven != tt.isUneven || strings.HasPrefix(r.Answer, "Unreliable result: the exclusion") != tt.isUneven {
				t.Errorf("the report excludes %+v and answers %q", r.LeftOut, r.Answer)
			}
			if got := s.readHistoryWarnings(); strings.Contains(got, "Some groups lose a much larger share") != tt.isUneven {
				t.Errorf("the history has the warnings %q", got)
			}
			if got := r.Gist().Outcome == content.OutcomeUntrusted; got != tt.isUneven {
				t.Errorf("the summary is %+v", r.Gist())
			}
			if r = testkit.Must(s.ReportWith(t.Context(), "button", report.Settings{Conflicting: true}))(t); r.LeftOut.IsUneven {
				t.Error("the report with the conflicting units has uneven exclusions")
			}
		})
	}
}

func TestSignIns_thatChangeTheHoldoutGroup(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.runStore(t)
	testkit.Must(f.PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 5000}, 0))(t)
	var events []experiment.Event
	for i := range 60 {
		events = append(events, newRoundsEvent(fmt.Sprint("account", i), time.Now(), 1))
		f.mergeIdentities(t, fmt.Sprint("visitor", i), fmt.Sprint("account", i))
	}
	f.importEvents(t, events...)
	for _, wantEdits := range []int{0, 1} { // At first, the anonymous IDs have no events in the time range.
		for _, f := range []fixture{f, f.withEngine(t)} {
			r := testkit.Must(f.Holdout(t.Context(), content.HoldoutQuery{Domain: experiment.EveryoneDomain, Afresh: true}))(t)
			if len(r.Edits) != wantEdits || wantEdits > 0 && !strings.Contains(r.Edits[0].What, "changed groups when they signed in") {
				t.Errorf("%s lists the edits %+v, want %d", r.Engine, r.Edits, wantEdits)
			}
		}
		events = nil
		for i := range 60 {
			events = append(events, newRoundsEvent(fmt.Sprint("visitor", i), time.Now(), 1))
		}
		f.importEvents(t, events...)
	}
}

func (s *story) readHistoryWarnings() string {
	s.t.Helper()
	return strings.Join(testkit.Must(s.History(s.t.Context(), "button", content.HistoryQuery{}))(s.t).Warnings, " ")
}

func TestHistory_warnsOfAFailedBalanceCheck(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, nil, func(s *story) {
		a, b := s.exposeNewUnits("a", 500), s.exposeNewUnits("b", 500)
		s.recordPurchases(s.now().Add(-day), slices.Concat(a[:20], b[:300])...)
		s.advanceClock(time.Hour)
		if got := s.readHistoryWarnings(); !strings.Contains(got, "The pre-experiment balance check failed") {
			s.t.Errorf("the history has the warnings %q", got)
		}
	})
}

func TestSignIns_ofATester(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.runStore(t)
	testkit.NoError(t, s.ForceTreatment(t.Context(), "button", unit("tester"), "b"))
	visitors := s.exposeNewUnits("a", 2)
	s.mergeIdentities(t, visitors[0], "tester")
	s.mergeIdentities(t, visitors[1], "customer")
	if got := s.readCurrentReport().Exposed(); got != 1 {
		t.Errorf("the report has %d units, want only the customer", got)
	}
}

func TestSignIns_ofAFormerTester(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.runStore(t)
	visitors := s.exposeNewUnits("a", 2)
	testkit.NoError(t, s.ForceTreatment(t.Context(), "button", unit("tester"), "b"))
	for i, id := range []string{"tester", "customer"} {
		testkit.NoError(t, s.ForceTreatment(t.Context(), "button", unit(id), ""))
		s.mergeIdentities(t, visitors[i], id)
	}
	if got := s.readCurrentReport().Exposed(); got != 1 {
		t.Errorf("the report has %d units, want only the customer", got)
	}
}

func TestImportAssignments_ofTesters(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.runStore(t)
	for _, id := range []string{"first", "second", "third"} {
		testkit.NoError(t, s.ForceTreatment(t.Context(), "button", unit(id), "b"))
	}
	rows := func(ids ...string) experiment.AssignmentImport {
		in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true}
		for _, id := range ids {
			in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: "a"})
		}
		return in
	}
	s.mergeIdentities(t, "laptop", "second")
	testkit.Must(s.ImportAssignments(t.Context(), rows("first", "laptop")))(t)
	testkit.Must(s.LoadAssignments(t.Context(), experiment.ImportPart{Import: [16]byte{1}, No: 1, Last: true}, rows("third", "customer")))(t)
	if got := s.readCurrentReport().Exposed(); got != 1 {
		t.Errorf("the report has %d units, want only the customer", got)
	}
}

// Only the buyers sign in. They are few among the visitors, but their new groups decide the result.
func TestSignIns_ofBuyersThatChangeTheHoldoutGroup(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.runStore(t)
	testkit.Must(f.PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 5000}, 0))(t)
	var events []experiment.Event
	for i, id := range units("visitor", 3000) {
		if events = append(events, newRoundsEvent(id, time.Now(), 1)); i < 50 {
			events = append(events, purchase(id, time.Now(), 100, "EUR"))
			f.mergeIdentities(t, id, fmt.Sprint("account", i))
		}
	}
	f.importEvents(t, events...)
	for _, f := range []fixture{f, f.withEngine(t)} {
		r := testkit.Must(f.Holdout(t.Context(), content.HoldoutQuery{Domain: experiment.EveryoneDomain, Afresh: true}))(t)
		if len(r.Edits) != 1 || !strings.Contains(r.Edits[0].What, "changed groups when they signed in") {
			t.Errorf("%s lists the edits %+v", r.Engine, r.Edits)
		}
	}
}
