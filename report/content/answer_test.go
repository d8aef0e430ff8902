package content_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// newResult returns a result with a rate. If p is positive, the result also has a comparison with the control.
func newResult(name string, rate, difference, p float64) content.Result {
	r := content.Result{Treatment: name, Value: figure.Of(rate)}
	if p > 0 {
		r.Comparison = &content.Comparison{Decisive: figure.Of(p), Difference: figure.Effect{Estimate: figure.Of(difference)}}
	}
	return r
}

func TestFind_toleratesASignificantLossWithinTheMargin(t *testing.T) {
	t.Parallel()
	c := *newResult("green", 98, -2, 0.001).Comparison
	c.Lift = figure.Effect{Estimate: figure.Of(-0.02), Interval: figure.Between(-0.03, -0.01)}
	c.Intervals = &content.Intervals{Difference: figure.Between(-3, -1), Lift: c.Lift.Interval}
	for margin, want := range map[float64]content.Finding{0: content.Worse, 0.025: content.Worse, 0.1: content.Holds} {
		m := content.Metric{DefinedAs: &experiment.Metric{Guardrail: true, Margin: margin}}
		if got := (content.Report{Alpha: 0.05}).Find(m, c); got != want {
			t.Errorf("with the margin %v, the guardrail is %q, want %q", margin, got, want)
		}
		m.Metric, m.Results = "sales", []content.Result{newResult("blue", 100, 0, 0), {Treatment: "green", Comparison: &c}}
		goal := content.Metric{Metric: "bought", Results: []content.Result{newResult("blue", 0.1, 0, 0), newResult("green", 0.2, 0.1, 0.001)}}
		answer, _ := content.Decide(content.Report{Alpha: 0.05, Treatments: []content.Treatment{{Exposed: 9}}, Metrics: []content.Metric{goal, m}})
		if strings.Contains(answer, "worse than the control on sales") != (want == content.Worse) {
			t.Errorf("with the margin %v, the verdict is %q", margin, answer)
		}
	}
}

func TestDecide(t *testing.T) {
	t.Parallel()
	blue := newResult("blue", 0.1, 0, 0)
	running := content.Report{Alpha: 0.05, Treatments: []content.Treatment{{Exposed: 9}}}
	stopped := running
	stopped.StoppedAt = new(time.Time)
	with := func(r content.Report, results ...content.Result) content.Report {
		r.Metrics = []content.Metric{{Metric: "bought", Kind: experiment.MetricConversion, Results: results}}
		return r
	}
	mismatch := with(stopped, blue, newResult("green", 0.2, 0.1, 0.001))
	mismatch.SRM.Mismatch = true
	drawback := with(stopped, blue, newResult("green", 0.2, 0.1, 0.001))
	drawback.Metrics = append(drawback.Metrics, content.Metric{Metric: "sales", Results: []content.Result{blue, newResult("green", 1, -5, 0.01)}})
	returns := func(r content.Report, results ...content.Result) content.Report {
		r = with(r, results...)
		r.Metrics[0].Metric, r.Metrics[0].LowerIsBetter = "returned", true
		return r
	}
	sold := with(stopped, newResult("blue", 900, 0, 0), newResult("green", 1234.5, 334.5, 0.001))
	sold.Metrics[0].Metric, sold.Metrics[0].Kind, sold.Metrics[0].Currency = "sold", experiment.MetricSales, "EUR"
	edited := with(stopped, blue, newResult("green", 0.2, 0.1, 0.001))
	edited.Edits = []content.Edit{{Field: "eligible"}}
	beating := func(r content.Report, winner, loser string) content.Report {
		r.Metrics[0].HeadToHead = []content.HeadToHead{{Treatment: winner, Against: loser, Better: true}}
		return r
	}
	tests := []struct {
		name           string
		report         content.Report
		answer, winner string
	}{
		{"a treatment wins", with(stopped, blue, newResult("green", 0.2, 0.1, 0.001)), "green beats blue on bought: 20 % vs 10 % (+10 points, p = 0.0010). green is the winner.", "green"},
		{"on the way", with(running, blue, newResult("green", 0.2, 0.1, 0.001)), "green beats blue on bought: 20 % vs 10 % (+10 points, p = 0.0010). The result is valid already, although the experiment is still running.", ""},
		{"the control wins", with(stopped, blue, newResult("green", 0.05, -0.05, 0.001)), "blue (control) beats green on bought: 10 % vs 5 % (-5 points for green, p = 0.0010). blue is the winner.", "blue"},
		{"no significant difference", with(stopped, blue, newResult("green", 0.11, 0.01, 0.3)), "No winner on bought: green does not differ significantly from blue (control), 11 % vs 10 % (+1 points, p = 0.3000).", ""},
		{
			"no significant difference among several treatments", with(stopped, blue, newResult("green", 0.11, 0.01, 0.06), newResult("red", 0.1, 0, 0.9)),
			"No winner on bought: green does not differ significantly from blue (control), 11 % vs 10 % (+1 points, p = 0.0600).", "",
		},
		{
			"one treatment beats another", beating(with(stopped, blue, newResult("green", 0.2, 0.1, 0.001), newResult("red", 0.3, 0.2, 0.001)), "red", "green"),
			"red beats blue on bought: 30 % vs 10 % (+20 points, p = 0.0010). red is the winner. red also beats green.", "red",
		},
		{
			"two alike", with(stopped, blue, newResult("green", 0.21, 0.11, 0.001), newResult("red", 0.2, 0.1, 0.001)),
			"green and red beat blue on bought: green has 21 % vs 10 % (+11 points, p = 0.0010); red has 20 % vs 10 % (+10 points, p = 0.0010). " +
				"There is no single winner: the data do not show that green is better than red.", "",
		},
		{
			"no winner, and one treatment is worse", with(stopped, blue, newResult("green", 0.05, -0.05, 0.001), newResult("red", 0.1, 0, 0.9)),
			"No winner on bought: no treatment beats blue (control), and green is worse (p = 0.0010).", "",
		},
		{"a drawback", drawback, "green beats blue on bought: 20 % vs 10 % (+10 points, p = 0.0010). green is the winner. However, green is worse than the control on sales.", "green"},
		{"lower is better, and a treatment wins", returns(stopped, blue, newResult("green", 0.05, -0.05, 0.001)), "green beats blue on returned (lower is better): 5 % vs 10 % (-5 points, p = 0.0010). green is the winner.", "green"},
		{"lower is better, and the control wins", returns(stopped, blue, newResult("green", 0.2, 0.1, 0.001)), "blue (control) beats green on returned (lower is better): 10 % vs 20 % (+10 points for green, p = 0.0010). blue is the winner.", "blue"},
		{
			"lower is better, and one treatment beats another", beating(returns(stopped, blue, newResult("green", 0.05, -0.05, 0.001), newResult("red", 0.02, -0.08, 0.001)), "red", "green"),
			"red beats blue on returned (lower is better): 2 % vs 10 % (-8 points, p = 0.0010). red is the winner. red also beats green.", "red",
		},
		{"money", sold, "green beats blue on sold: 12.35 EUR vs 9.00 EUR (+3.35 EUR, p = 0.0010). green is the winner.", "green"},
		{"an edit", edited, "Unreliable result: the experiment was edited during the run, which may bias the result. In the current data, green beats blue on bought: 20 % vs 10 % (+10 points, p = 0.0010).", ""},
		{"a mismatch", mismatch, "No valid result: sample ratio mismatch (SRM). The group sizes do not match the weights, so no number in this report can be trusted.", ""},
		{"no exposed units", content.Report{}, "No result yet: no unit has been exposed to its treatment.", ""},
		{"not enough data", with(running, blue, content.Result{Treatment: "green", Comparison: &content.Comparison{}}), "No result yet: not enough data to compare the treatments on bought.", ""},
	}
	for _, tt := range tests {
		if answer, winner := content.Decide(tt.report); answer != tt.answer || winner != tt.winner {
			t.Errorf("%s: %q, %q, want %q, %q", tt.name, answer, winner, tt.answer, tt.winner)
		}
		sure := (tt.winner != "" || tt.name == "on the way" || tt.name == "two alike") && tt.name != "a drawback"
		if got := tt.report.Standing(); (got == content.Sure) != sure {
			t.Errorf("%s: standing %v", tt.name, got)
		}
	}
}

func TestNames_reason(t *testing.T) {
	t.Parallel()
	names := content.NamesOf(experiment.Definition{
		Treatments: []experiment.Treatment{{Key: "b", Name: "Green"}}, Metrics: []experiment.Metric{{Key: "err", Name: "Errors"}},
	})
	got := names.Reason("err is worse in b than in the control; slow is worse in c than in the control")
	if want := "Errors is worse in Green than in the control; slow is worse in c than in the control"; got != want {
		t.Errorf("Reason() = %q, want %q", got, want)
	}
}
