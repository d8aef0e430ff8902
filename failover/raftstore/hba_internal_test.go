package raftstore

import (
	"encoding/json"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestFSM_keepsHBAAcrossSnapshotsAndOlderLeaders(t *testing.T) {
	t.Parallel()
	must := func(err any) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	f, want := newFSM(), &pgcluster.HBA{Revision: 1, Rules: []string{"host a a all md5"}}
	entry, err := json.Marshal(newCommand(f.current(), failover.State{HBA: want}))
	must(err)
	must(f.Apply(&raft.Log{Index: 1, Data: entry}))
	must(f.Apply(&raft.Log{Index: 2, Data: []byte(`{"kind":2,"base":1,"state":{"ops":2}}`)}))

	store, restored := raft.NewInmemSnapshotStore(), newFSM()
	sink, err := store.Create(1, 2, 1, raft.Configuration{}, 0, nil)
	must(err)
	must(f.current().Persist(sink))
	_, content, err := store.Open(sink.ID())
	must(err)
	must(restored.Restore(content))
	if got := restored.current().State.HBA; !got.Equal(want) {
		t.Errorf("the rules are %+v, want %+v", got, want)
	}
}
