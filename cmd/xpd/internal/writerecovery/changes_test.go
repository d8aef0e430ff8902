package writerecovery_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

func (s site) putSegment(g experiment.Segment) {
	s.t.Helper()
	testkit.Must(s.PutSegment(s.t.Context(), g, 0))(s.t)
}

func (s site) expose(id string) {
	s.t.Helper()
	testkit.Must(s.Expose(s.t.Context(), user(id), []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}}))(s.t)
}

// startTargetedExperiment returns a site whose experiment uses the segment audience, which uses the segment inner.
func startTargetedExperiment(t *testing.T) site {
	t.Helper()
	s, d := startExperiment(t), splitButton(1)
	s.putSegment(experiment.Segment{Key: "inner", Rule: `country == "DE"`})
	s.putSegment(experiment.Segment{Key: "audience", Rule: `segment("inner")`})
	d.Eligible = `segment("audience")`
	testkit.Must(s.ReviseExperiment(t.Context(), d, 0))(t)
	return s
}

// A segment or a domain decides who enrolls, as the experiment's own rule does.
func TestRecovery_listsEnrollmentsAfterALostChangeOfTheAudience(t *testing.T) {
	t.Parallel()
	widen := func(s site) { s.putSegment(experiment.Segment{Key: "inner", Rule: `country != ""`}) }
	putEveryone := func(d experiment.Domain) func(site) {
		d.Key = experiment.EveryoneDomain
		return func(s site) { testkit.Must(s.PutDomain(s.t.Context(), d, 0))(s.t) }
	}
	for name, c := range map[string]struct {
		change                func(site)
		isRepeated, isLeftOut bool
	}{
		"rule of a nested segment": {change: widen, isLeftOut: true},
		"repeated change":          {change: widen, isRepeated: true},
		"ID list": {isLeftOut: true, change: func(s site) {
			testkit.Must(s.ListUnits(s.t.Context(), "audience", []experiment.UnitKey{user("after").Key()}))(s.t)
		}},
		"description of a segment": {change: func(s site) {
			s.putSegment(experiment.Segment{Key: "inner", Rule: `country == "DE"`, Description: "Germany"})
		}},
		"unused segment":     {change: func(s site) { s.putSegment(experiment.Segment{Key: "other", Rule: `country == "FR"`}) }},
		"values of a domain": {change: putEveryone(experiment.Domain{Values: map[string]experiment.Value{"size": experiment.IntValue(2)}})},
		"holdout of a domain": {isLeftOut: true, change: func(s site) {
			for holdout := range 2 { // The holdout is removed again, because it could contain the unit.
				putEveryone(experiment.Domain{Holdout: 1 - holdout})(s)
			}
		}},
		"description of a domain": {change: putEveryone(experiment.Domain{Description: "All users"})},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lost, current, h := startTargetedExperiment(t).fork()
			lost.assign("before")
			c.change(lost)
			lost.assign("after")
			lost.expose("before")
			lost.expose("after")
			if c.isRepeated {
				c.change(current)
			}
			wantExposed, wantListed := "after before", ""
			if c.isLeftOut {
				wantExposed, wantListed = "before", "assignment after lost_definition, exposure after lost_definition"
			}
			current.recoverFrom(lost.save(h), rand.New(rand.NewPCG(1, 2)))
			current.expect(`SELECT string_agg(id, ' ' ORDER BY id) FROM exposure JOIN unit ON key = unit_key`, wantExposed)
			current.expect(`SELECT string_agg(concat_ws(' ', kind, data #>> '{unit,id}', outcome), ', ' ORDER BY no) FROM lost_write WHERE kind <> 'change'`, wantListed)
		})
	}
}

func offerDiscount(percent int64) experiment.Definition {
	d := splitButton(1)
	d.Treatments[0].Values = map[string]experiment.Value{"discount": experiment.IntValue(0)}
	d.Treatments[1].Values = map[string]experiment.Value{"discount": experiment.IntValue(percent), "badge": experiment.IntValue(1)}
	return d
}

func (s site) storeFlag(key string, isSwitchedOff bool) {
	const sql = `INSERT INTO target_version VALUES ('flag', $1, 1, jsonb_build_object('default', 1, 'switched_off', $2::bool), now(), '', '')`
	testkit.Must(s.pool.Exec(s.t.Context(), sql, key, isSwitchedOff))(s.t)
}

func (s site) buyAMinuteLater() {
	e := purchase("enrolled", "", 0, 100)
	e.OccurredAt = time.Now().Add(time.Minute)
	s.record(e)
}

// The recovered events of the units that enrolled earlier show the effects of a lost change, so the run must list the change.
func TestRecovery_keepsTheBiasOfLostChanges(t *testing.T) {
	t.Parallel()
	revise := func(s site, d experiment.Definition) { testkit.Must(s.ReviseExperiment(s.t.Context(), d, 0))(s.t) }
	stop := func(s site) { testkit.Must(s.MoveExperiment(s.t.Context(), "button", experiment.StateStopped, 0))(s.t) }
	for name, c := range map[string]struct {
		change func(site)
		want   string
	}{
		"values":                {func(s site) { revise(s, offerDiscount(99)) }, "experiment button treatments.green.values;"},
		"values that came back": {func(s site) { revise(s, offerDiscount(99)); revise(s, offerDiscount(2)) }, "experiment button treatments.green.values;"},
		"values after the stop": {func(s site) { stop(s); revise(s, offerDiscount(99)) }, ""},
		"values of a new run": {func(s site) {
			stop(s)
			revise(s, offerDiscount(99))
			testkit.Must(s.StepExperiment(s.t.Context(), "button", experiment.Step{To: experiment.StateRunning, NewRun: true}, 0))(s.t)
		}, "experiment button treatments.green.values;"},
		"stop without later events": {stop, ""},
		"stop with later events":    {func(s site) { stop(s); s.buyAMinuteLater() }, "experiment button state;"},
		"stop of a long run": {func(s site) {
			stop(s)
			s.buyAMinuteLater()
		}, ""},
		"new run": {func(s site) {
			testkit.Must(s.StepExperiment(s.t.Context(), "button", experiment.Step{NewRun: true}, 0))(s.t)
			s.buyAMinuteLater()
		}, "experiment button run;"},
		"pause": {func(s site) {
			testkit.Must(s.MoveExperiment(s.t.Context(), "button", experiment.StatePaused, 0))(s.t)
			s.buyAMinuteLater()
		}, ""},
		"kill switch of a flag":          {func(s site) { s.storeFlag("discount", true); s.buyAMinuteLater() }, "flag discount values.discount;"},
		"flag that all treatments set":   {func(s site) { s.storeFlag("discount", false); s.buyAMinuteLater() }, ""},
		"flag that the control inherits": {func(s site) { s.storeFlag("badge", false); s.buyAMinuteLater() }, "flag badge values.badge;"},
		"defaults of a domain": {func(s site) {
			values := map[string]experiment.Value{"badge": experiment.IntValue(1), "discount": experiment.IntValue(5), "theme": experiment.IntValue(1)}
			testkit.Must(s.PutDomain(s.t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Values: values}, 0))(s.t)
			s.buyAMinuteLater()
		}, "domain everyone values.badge;"},
		"experiment in another layer": {func(s site) {
			d := offerDiscount(7)
			d.Key, d.Layer = "sale", "cart"
			testkit.Must(s.CreateLayer(s.t.Context(), experiment.Layer{Key: d.Layer, UnitType: "user"}))(s.t)
			testkit.Must(s.CreateExperiment(s.t.Context(), d))(s.t)
			testkit.Must(s.MoveExperiment(s.t.Context(), d.Key, experiment.StateRunning, 0))(s.t)
			s.buyAMinuteLater()
		}, "experiment sale values.badge;experiment sale values.discount;"},
		"weights": {func(s site) {
			d := offerDiscount(2)
			d.Treatments[1].Weight = 3
			revise(s, d)
		}, ""},
		"exclusion by a flag": {func(s site) {
			testkit.Must(s.PutSegment(s.t.Context(), experiment.Segment{Key: "staff"}, 0))(s.t)
			testkit.Must(s.pool.Exec(s.t.Context(), `
INSERT INTO flag_impact (flag, kind, key, version, impact, biases, author, reason, at)
SELECT 'discount', kind, key, version, '{}', '{button}', '', '', at FROM target_version WHERE key = 'staff'`))(s.t)
		}, "segment staff exclusions;"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			shared := startExperiment(t)
			revise(shared, offerDiscount(2))
			shared.assign("enrolled")
			if name == "stop of a long run" {
				testkit.Must(shared.pool.Exec(t.Context(), `UPDATE run SET started_at = started_at - interval '1 day'`))(t)
			}
			lost, current, h := shared.fork()
			c.change(lost)
			for _, h.ID = range []string{"primary", "standby"} {
				current.recoverFrom(lost.save(h), rand.New(rand.NewPCG(1, 2)))
			}
			testkit.Must(current.pool.Exec(t.Context(), `DELETE FROM lost_write`))(t) // as after 90 days
			var got strings.Builder
			for _, v := range testkit.Must(current.TargetEdits(t.Context(), testkit.Must(current.Experiment(t.Context(), "button"))(t)))(t) {
				fmt.Fprintf(&got, "%s %s %s;", v.Kind, v.Key, v.Changes[0].Field)
			}
			if got.String() != c.want {
				t.Errorf("the biasing edits are %q, want %q", got.String(), c.want)
			}
		})
	}
}

// The report of a holdout applies the current holdout to its whole period, which is wrong for the events after a lost change.
func TestRecovery_marksTheHoldoutReportAfterALostChange(t *testing.T) {
	t.Parallel()
	ctx, shared := t.Context(), startExperiment(t)
	domain := experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 5000}
	testkit.Must(shared.PutDomain(ctx, domain, 0))(t)
	lost, current, h := shared.fork()
	domain.Holdout = 500
	testkit.Must(lost.PutDomain(ctx, domain, 0))(t)
	lost.buyAMinuteLater()
	current.recoverFrom(lost.save(h), rand.New(rand.NewPCG(1, 2)))
	for from, want := range map[string]int{"": 1, time.Now().UTC().AddDate(0, 0, 2).Format(time.DateOnly): 0} {
		edits := current.reportOnHoldout(content.HoldoutQuery{Domain: domain.Key, From: from}).Edits
		if len(edits) != want || want > 0 && !strings.Contains(edits[0].What, "was lost") {
			t.Errorf("from %q, the holdout's edits are %+v, want %d lost change", from, edits, want)
		}
	}
}

// The recovered events of a holdout include the effect of a treatment that only the lost history has shipped.
func TestRecovery_marksTheHoldoutReportAfterALostShip(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		treatment            string
		withhold, isRepeated bool
		fromDay, want        int
	}{
		"ship":             {treatment: "green", want: 1},
		"repeated ship":    {treatment: "green", isRepeated: true, want: 1},
		"later time range": {treatment: "green", fromDay: 2},
		"withheld":         {treatment: "green", withhold: true},
		"control":          {treatment: splitButton(1).Treatments[0].Key},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, shared := t.Context(), startExperiment(t)
			testkit.Must(shared.PutDomain(ctx, experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 5000, Withhold: c.withhold}, 0))(t)
			lost, current, h := shared.fork()
			ship := experiment.Step{To: experiment.StateStopped, Outcome: experiment.Outcome{Ship: c.treatment}}
			shipped := testkit.Must(lost.StepExperiment(ctx, "button", ship, 0))(t)
			lost.buyAMinuteLater()
			if c.isRepeated {
				testkit.Must(current.StepExperiment(ctx, "button", ship, 0))(t)
			}
			current.recoverFrom(lost.save(h), rand.New(rand.NewPCG(1, 2)))
			q := content.HoldoutQuery{Domain: experiment.EveryoneDomain}
			if c.fromDay > 0 {
				q.From = time.Now().UTC().AddDate(0, 0, c.fromDay).Format(time.DateOnly)
			}
			got := current.reportOnHoldout(q)
			if len(got.Edits) > 0 || len(got.Interference) != c.want {
				t.Fatalf("the report has the edits %+v and the interference %+v, want no edit and %d ship", got.Edits, got.Interference, c.want)
			}
			for _, i := range got.Interference {
				if i.Kind != content.ShippedToHoldout || i.Key != "button" || !i.At.Equal(shipped.UpdatedAt) {
					t.Errorf("the interference is %+v, want the ship of button at %v", i, shipped.UpdatedAt)
				}
			}
		})
	}
}

// reportOnHoldout returns the report of a holdout as of four days from now.
func (s site) reportOnHoldout(q content.HoldoutQuery) report.Report {
	s.t.Helper()
	later := func() time.Time { return time.Now().AddDate(0, 0, 4) }
	reporter := testkit.Must(report.New(report.Options{DB: pgtest.DB{Pool: s.pool}, Experiments: s, Past: s, Domains: s, Now: later}))(s.t)
	return testkit.Must(reporter.Holdout(s.t.Context(), q))(s.t)
}
