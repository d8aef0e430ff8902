package failover_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestSetHBA(t *testing.T) {
	t.Parallel()
	viewWith := func(support bool) failover.View {
		return failover.View{Reports: map[pgcluster.NodeID]failover.Observation{"n1": {Report: pgcluster.Report{ManagesHBA: support}}}}
	}
	initial, rules := failover.State{Members: []pgcluster.Member{{ID: "n1"}}}, []string{"host a a all md5"}
	managed, err := failover.SetHBA(initial, viewWith(true), rules, 0)
	want := &pgcluster.HBA{Revision: 1, Rules: rules}
	if c := managed.Config(); err != nil || !c.HBA.Equal(want) || c.Version != 1 || !failover.HeritageOf(managed).HBA.Equal(want) {
		t.Fatalf("SetHBA() = %+v, %v", managed, err)
	}
	for _, c := range []struct {
		state    failover.State
		view     failover.View
		revision uint64
		want     string
	}{
		{initial, viewWith(false), 0, "too old"},
		{initial, failover.View{}, 0, "has not reported"},
		{managed, viewWith(true), 0, "another user"},
		{managed, failover.View{}, 1, "<nil>"},
	} {
		if _, err := failover.SetHBA(c.state, c.view, nil, c.revision); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("SetHBA() = %v, want %q", err, c.want)
		}
	}
}
