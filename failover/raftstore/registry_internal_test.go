package raftstore

import (
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestFSM_keepsRegistryAcrossEntriesOfOlderNodes(t *testing.T) {
	t.Parallel()
	const hash = "sha256:abc"
	f := newFSM()
	encode := func(v any) string {
		text, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	apply := func(index uint64, entry string) {
		if err := f.Apply(&raft.Log{Index: index, Data: []byte(entry)}); err != nil {
			t.Fatal(err)
		}
		if r := f.registry.Load(); r == nil || r.Tokens[0].Hash != hash {
			t.Fatalf("after %s the token registry is %+v", entry, r)
		}
	}
	first := newCommand(f.current(), failover.State{Roster: &pgcluster.Roster{Tokens: []pgcluster.Admission{{Hash: hash}}}})
	if first.Kind != kindSaveChange {
		t.Errorf("an older node panics at the kind %d", first.Kind)
	}
	apply(1, encode(first))
	next := f.current().State
	next.Ops++
	if entry := encode(newCommand(f.current(), next)); strings.Contains(entry+encode(next), hash) {
		t.Errorf("the token registry is in the state's JSON, or in an entry that does not change the registry: %s", entry)
	}
	apply(2, `{"kind":2,"base":1,"state":{"ops":2}}`)
	apply(3, `{"kind":1,"base":2,"state":{"ops":3}}`)
	if err := f.Restore(io.NopCloser(strings.NewReader(`{"index":9,"state":{"ops":9}}`))); err != nil || f.current().State.Ops != 9 {
		t.Fatalf("Restore() = %v, with the state %+v", err, f.current())
	}
	apply(10, `{"kind":2,"base":9,"state":{"ops":10}}`)
}
