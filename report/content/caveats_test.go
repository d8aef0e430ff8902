package content_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

func newReport(results ...content.Result) content.Report {
	return content.Report{
		Alpha: 0.05, Treatments: []content.Treatment{{Exposed: 100}},
		Metrics: []content.Metric{{Metric: "bought", Kind: experiment.MetricConversion, Results: results}},
	}
}

func TestReport_flagsVerdictThatLaterDataDoNotConfirm(t *testing.T) {
	t.Parallel()
	for difference, want := range map[float64]string{-0.03: "interim analysis 1; not confirmed by later data", 0.3: ""} {
		green := newResult("green", 0.5+difference, difference, 0.9)
		green.Comparison.P = figure.Of(0.04)
		green.Comparison.Earlier = &content.EarlierVerdict{Look: 1, Better: true, P: figure.Of(0.001)}
		r := newReport(newResult("blue", 0.5, 0, 0), green)
		if got := r.Caveat(r.Metrics[0], *green.Comparison); got != want {
			t.Errorf("difference %v: the caveat is %q, want %q", difference, got, want)
		}
		if troubles := r.Gist().Troubles; slices.Contains(troubles, "later data do not confirm the verdict on bought") != (want != "") {
			t.Errorf("difference %v: the overview lists %q", difference, troubles)
		}
	}
}

// A treatment that was added after the control had closed cannot be compared with the control.
func TestDecide_namesTreatmentThatBeatsTheLeader(t *testing.T) {
	t.Parallel()
	late := content.Result{Treatment: "c", Units: 100, Comparison: &content.Comparison{}}
	r := newReport(newResult("a", 0.1, 0, 0), newResult("b", 0.5, 0.4, 0.001), late)
	r.Metrics[0].HeadToHead = []content.HeadToHead{{Treatment: "b", Against: "c", Value: figure.Of(0.5), Other: figure.Of(0.9), P: figure.Of(0.0002)}}
	const want = "However, c beats b in the periods in which both were enrolling: 90 % vs 50 % (p = 0.0002)."
	if answer, _ := content.Decide(r); !strings.Contains(answer, want) {
		t.Errorf("the conclusion is %q, want %q in it", answer, want)
	}
	r.Metrics[0].HeadToHead[0].P = figure.Of(0.3)
	if answer, _ := content.Decide(r); strings.Contains(answer, "However") {
		t.Errorf("the conclusion reports a difference that may be chance: %q", answer)
	}
}

func TestWarn_stopBeforeMostWindowsClosed(t *testing.T) {
	t.Parallel()
	r := newReport(newResult("a", 0.1, 0, 0))
	r.Metrics[0].LeftOut.OpenWindow = 90
	if got := content.Warn(r); got != nil {
		t.Errorf("a running experiment has the warnings %q", got)
	}
	r.StoppedAt = new(time.Time)
	if got := content.Warn(r); len(got) != 1 || !strings.Contains(got[0], "--after-stop") {
		t.Errorf("a stopped experiment has the warnings %q, want advice to use --after-stop", got)
	}
}

func TestScale_roundingErrorIsNoChange(t *testing.T) {
	t.Parallel()
	if got := (content.Scale{Relative: true}).Change(2.7e-16); got != "0 %" {
		t.Errorf("Change() = %q, want 0 %%", got)
	}
}

func TestWhen_analysisDueWithinADay(t *testing.T) {
	t.Parallel()
	r := newReport(newResult("a", 0.1, 0, 0))
	r.Method.Plan, r.Outlook = &content.Plan{Looks: 4, Pending: &content.Analysis{Look: 1}}, &content.Outlook{Days: 1}
	if got := r.When(); got != "within 1 day" {
		t.Errorf("When() = %q, want within 1 day", got)
	}
}
