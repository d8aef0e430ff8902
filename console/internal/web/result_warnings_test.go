package web

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

func TestInterimAnalysis_isNamedInDownloadsAndSummaries(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)
	r := content.Report{Method: content.Method{Plan: &content.Plan{Shown: content.AnalysisInterim, Look: 2, Looks: 5, At: &at}}}
	if got := strings.Join(FindMissingInReport(r), " "); !strings.Contains(got, "interim analysis 2 of 5, which covers the units exposed by 2026-03-02 12:00 UTC") {
		t.Errorf("the download's warnings are %q", got)
	}
	if got := r.Gist().Look; got != 2 {
		t.Errorf("the summary names the interim analysis %d, want 2", got)
	}
	r.Method.Plan = nil
	if got := FindMissingInReport(r); len(got) > 0 || r.Gist().Look != 0 {
		t.Errorf("a report without a plan has the warnings %q and the summary %+v", got, r.Gist())
	}
}

func TestDownloads_warnOfUnweightedFunnelSteps(t *testing.T) {
	t.Parallel()
	funnel := content.Metric{Metric: "checkout", Results: []content.Result{{Steps: []int64{9, 3}}}}
	r := content.Report{Metrics: []content.Metric{funnel}}
	if got := FindMissingInReport(r); len(got) > 0 {
		t.Errorf("constant weights give the warnings %q", got)
	}
	funnel.Results[0].Weighted = new(figure.Of(0.3))
	if got := strings.Join(FindMissingInReport(r), " "); !strings.Contains(got, "the steps of the funnel checkout are plain counts") {
		t.Errorf("changed weights give the warnings %q", got)
	}
}

func TestDownloads_warnOfAMismatchInTheHistory(t *testing.T) {
	t.Parallel()
	h := content.History{SplitBroke: "2026-05-12", Days: []content.HistoryDay{{Mismatch: true}}, Warnings: []string{"An edit."}}
	if got := FindMissingInHistory(h); len(got) != 2 || !strings.Contains(got[0], "sample ratio mismatch") {
		t.Errorf("the warnings are %q", got)
	}
}
