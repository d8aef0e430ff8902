package daemon

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover/controller"
	"github.com/xpd-platform/xpd/pgcluster"
)

// fixedReport is a node that always sends the same JSON report.
type fixedReport struct {
	controller.Nodes

	body string
}

func (n fixedReport) Report(context.Context, pgcluster.NodeID, uint64, time.Duration) (r pgcluster.Report, err error) {
	err = json.Unmarshal([]byte(n.body), &r)
	return r, err
}

func TestMixedReleaseNodes_findings(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		body string
		want []string
	}{
		"healthy node": {`{}`, nil},
		"release 0.3": {`{"untold": ["ops (timeout)"], "sinks": ["lake (full)"], "feeds": ["orders (late)"]}`, []string{
			"XPD-D049 warning cannot send messages to: ops (timeout)",
			"XPD-D050 warning cannot keep these sinks up to date: lake (full)",
			"XPD-D053 warning these feeds are not loading data: orders (late)",
		}},
		"current release, which sends both forms": {
			`{"sinks": ["lake (full)"], "findings": [{"code": "XPD-D050", "severity": "warning", "problem": "lake is full"}]}`,
			[]string{"XPD-D050 warning lake is full"},
		},
	} {
		r, err := mixedReleaseNodes{fixedReport{body: tt.body}}.Report(t.Context(), "n1", 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, f := range r.Findings {
			got = append(got, f.Code+" "+f.Severity+" "+f.Problem)
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: findings (-want +got):\n%s", name, diff)
		}
	}
}
