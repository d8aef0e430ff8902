package daemon

import (
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestReadableStandbys(t *testing.T) {
	t.Parallel()
	primary := pgcluster.Report{Position: pgcluster.Position{LSN: 100 << 20}, Senders: []pgcluster.Sender{
		{Node: "behind", Streaming: true, Replayed: 80 << 20},
		{Node: "slower", Streaming: true, SyncPriority: 1, Replayed: 98 << 20},
		{Node: "cloned", Replayed: 100 << 20},
		{Node: "sync", Streaming: true, SyncPriority: 2, Replayed: 100 << 20},
		{Node: "async", Streaming: true, Replayed: 99 << 20},
	}}
	if got, want := readableStandbys(primary), []pgcluster.NodeID{"async", "sync", "slower"}; !slices.Equal(got, want) {
		t.Errorf("readableStandbys() = %v, want %v", got, want)
	}
}
