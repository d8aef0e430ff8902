package content_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

func TestGist_namesEveryLoss(t *testing.T) {
	t.Parallel()
	control, better, worse, level := newResult("a", 10, 0, 0), newResult("b", 20, 10, 0.001), newResult("b", 5, -5, 0.001), newResult("c", 10, 0.1, 0.9)
	goal := func(results ...content.Result) content.Metric {
		return content.Metric{Metric: "sales", Currency: "EUR", Results: results, HeadToHead: []content.HeadToHead{{Treatment: "b", Against: "c", Better: true}}}
	}
	guardrail := func(results ...content.Result) content.Metric {
		return content.Metric{Metric: "margin", Currency: "EUR", DefinedAs: &experiment.Metric{Guardrail: true}, Results: results}
	}
	inDollars := guardrail(control, better)
	inDollars.Others = []content.InCurrency{{Currency: "USD", Results: []content.Result{control, worse}}}
	for name, c := range map[string]struct {
		metrics         []content.Metric
		trouble, answer string
	}{
		"in another currency":      {[]content.Metric{goal(control, better), inDollars}, "harms margin", "b is worse than the control on margin in USD"},
		"beside a level treatment": {[]content.Metric{goal(control, worse, level)}, "b is worse on sales", "b is worse"},
		"beside a harmless winner": {
			[]content.Metric{goal(control, better, level), guardrail(control, better, newResult("c", 5, -5, 0.001))}, "c harms margin", "b is the winner",
		},
	} {
		r := content.Report{Alpha: 0.05, Treatments: []content.Treatment{{Exposed: 9}}, StoppedAt: new(time.Time), Metrics: c.metrics}
		r.Answer, r.Winner = content.Decide(r)
		r.BeatControl = content.BeatControl(r)
		if g := r.Gist(); !slices.Equal(g.Troubles, []string{c.trouble}) || !strings.Contains(g.Answer, c.answer) {
			t.Errorf("%s: the summary has the problems %q and the answer %q, want %q and %q", name, g.Troubles, g.Answer, c.trouble, c.answer)
		}
		r.StoppedAt, r.Winner, r.BeatControl = nil, "", nil
		if g := r.Gist(); !slices.Equal(g.Troubles, []string{c.trouble}) {
			t.Errorf("%s: before the stop, the summary has the problems %q, want %q", name, g.Troubles, c.trouble)
		}
	}
}

func TestVerdictChange_noticesALossWithoutAWinner(t *testing.T) {
	t.Parallel()
	verdictWith := func(b content.Result) content.RunVerdict {
		goal := content.Metric{Metric: "sales", Results: []content.Result{newResult("a", 10, 0, 0), b, newResult("c", 10, 0.1, 0.9)}}
		return content.Report{Alpha: 0.05, Treatments: []content.Treatment{{Exposed: 9}}, StoppedAt: new(time.Time), Metrics: []content.Metric{goal}}.RunVerdict()
	}
	change := content.VerdictChange{Recorded: verdictWith(newResult("b", 10, 0.1, 0.8)), Current: verdictWith(newResult("b", 5, -5, 0.001))}
	if change.Agrees() {
		t.Errorf("the verdicts %+v agree, although b has become worse", change)
	}
}

func TestVerdict_namesALossInAnotherCurrency(t *testing.T) {
	t.Parallel()
	m := content.Metric{Metric: "sales", DefinedAs: &experiment.Metric{Guardrail: true}, Results: []content.Result{newResult("a", 10, 0, 0), newResult("b", 10, 0.1, 0.8)}}
	m.Others = []content.InCurrency{{Currency: "USD", Results: []content.Result{newResult("a", 10, 0, 0), newResult("b", 5, -5, 0.001)}}}
	r := content.Report{Alpha: 0.05, Treatments: []content.Treatment{{Exposed: 9}}, StoppedAt: new(time.Time), Metrics: []content.Metric{m}}
	if got := r.Verdict(m); !strings.Contains(got, "; worse in USD: b") {
		t.Errorf("the summary %q does not name the loss in USD", got)
	}
	if got := r.RunVerdict().Guardrails; len(got) != 1 || got[0].Finding != content.Worse {
		t.Errorf("the recorded guardrails are %+v, want b to be worse", got)
	}
}

func TestWriteText_saysHowDaysDifferFromTheRun(t *testing.T) {
	t.Parallel()
	m := content.Metric{Metric: "sales", DefinedAs: &experiment.Metric{BaselineDays: 7}}
	var text strings.Builder
	if err := (content.Report{Metrics: []content.Metric{m}, Days: []content.Day{{Metrics: []content.Metric{{Metric: m.Metric}}}}}).WriteText(&text); err != nil {
		t.Fatal(err)
	}
	if got := text.String(); !strings.Contains(got, "not adjusted") {
		t.Errorf("the text lacks a note on CUPED:\n%s", got)
	}
}
