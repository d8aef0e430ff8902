package daemon

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestSampleCluster(t *testing.T) {
	t.Parallel()
	primary := pgcluster.Report{Latencies: []int{1, 2}, Jobs: []string{"aggregates"}, Senders: []pgcluster.Sender{
		{Node: "n2", Streaming: true, SyncPriority: 1, Replayed: 700},
		{Node: "n3", Streaming: true, SyncPriority: 1, Replayed: 100},
		{Node: "n4", Streaming: true, Replayed: 1000},
	}}
	primary.Position.LSN = 1000
	v := failover.View{Now: time.Minute, Reports: map[pgcluster.NodeID]failover.Observation{
		"n1": {At: time.Minute, Report: primary},
		"n2": {At: time.Minute, Report: pgcluster.Report{Latencies: []int{10}}}, // this node's own report
		"n3": {At: time.Second, Report: pgcluster.Report{Latencies: []int{99}}}, // outdated
	}}
	want := throttle.Sample{Latencies: throttle.Histogram{11, 2}, HasJobs: true, LagBytes: 300}
	if got := sampleCluster("n2", throttle.Histogram{10}, v); got != want {
		t.Errorf("sampleCluster() = %+v, want %+v", got, want)
	}
}
