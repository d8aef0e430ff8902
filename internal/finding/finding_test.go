package finding_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestReadReport_namesTheReportingNode(t *testing.T) {
	t.Parallel()
	r := pgcluster.Report{Node: "n2"}
	finding.AddToReport(&r, finding.WarnAbout(nil, "XPD-D998", "has nothing", "wait"))
	finding.AddToReport(&r, finding.WarnAbout(strings.Split("abcdefghijkl", ""), "XPD-D999", "has broken parts", "replace them"))
	want := []finding.Finding{{
		Code: "XPD-D999", Severity: finding.SeverityWarning, Node: "n2",
		Problem: "has broken parts: a, b, c, d, e, f, g, h, i, j and 2 more", Do: "replace them",
	}}
	if diff := cmp.Diff(want, finding.ReadReport(r)); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
}

func TestVerdict_isTheMostUrgentSeverity(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		severities []finding.Severity
		want       string
	}{
		{nil, "ok"},
		{[]finding.Severity{finding.SeverityNotice}, "ok"},
		{[]finding.Severity{finding.SeverityNotice, finding.SeverityWarning}, "warning"},
		{[]finding.Severity{finding.SeverityWarning, finding.SeverityCritical, finding.SeverityNotice}, "critical"},
	} {
		var sorted []finding.Finding
		for _, s := range slices.SortedFunc(slices.Values(tt.severities), finding.CompareSeverities) {
			sorted = append(sorted, finding.Finding{Severity: s})
		}
		if got := finding.Verdict(sorted); got != tt.want {
			t.Errorf("verdict of %v = %s, want %s", tt.severities, got, tt.want)
		}
	}
}
