package explain

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestStartRemedy_skipsNodeInMaintenance(t *testing.T) {
	t.Parallel()
	x := checker{Cluster: Cluster{Nodes: []Node{{ID: "n2"}, {ID: "n3", Absent: &Absence{Maintenance: true}}}}}
	for want, ids := range map[string][]pgcluster.NodeID{"n3 is in maintenance": {"n3"}, "on n2: run systemctl start": {"n2", "n3"}} {
		if got := x.startRemedy(ids, " or "); !strings.HasPrefix(got, want) {
			t.Errorf("%v: %q, want %q", ids, got, want)
		}
	}
}

func TestDescribeWaitingFiles(t *testing.T) {
	t.Parallel()
	for n, want := range map[int]string{1: "1 file is waiting", 2: "2 files are waiting"} {
		if got := describeWaitingFiles(n); got != want {
			t.Errorf("describeWaitingFiles(%d) = %q, want %q", n, got, want)
		}
	}
}
