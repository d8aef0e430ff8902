package notify_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/pgcluster"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func TestLedger_ignoresDuplicates(t *testing.T) {
	t.Parallel()
	var l notify.Ledger
	for _, over := range []bool{true, false, false, true, true, false} {
		l = l.Add(notify.Message{Subject: "disk", Over: over, At: noon}, []string{"ops"})
	}
	var got []bool
	ids := map[string]bool{}
	for e, ok := l.Next("ops", noon); ok; e, ok = l.Next("ops", noon) {
		got, ids[e.ID], l = append(got, e.Over), true, l.Delivered(e, "ops")
	}
	if diff := cmp.Diff([]bool{false, true, false}, got); diff != "" || len(ids) != 3 {
		t.Errorf("%d distinct IDs; the Over flags (-want +got):\n%s", len(ids), diff)
	}
}

func TestLedger_bounds(t *testing.T) {
	t.Parallel()
	l := notify.Ledger{}.Add(notify.Message{Subject: "first", At: noon, Summary: "a\r\nBcc: b\x00" + strings.Repeat("ä", 5000)}, []string{"ops"})
	if s := l.Entries[0].Summary; !strings.HasPrefix(s, "a Bcc: b ä") || len([]rune(s)) != 600 {
		t.Errorf("the summary is %q", s)
	}
	if _, ok := l.Next("ops", noon.Add(notify.Stale)); ok {
		t.Error("Next returned a stale message")
	}
	if _, ok := l.Next("added later", noon); ok {
		t.Error("a new receiver gets a message from before it was added")
	}
	for i := range 500 { // A flapping subject must not evict the entries of other subjects.
		l = l.Add(notify.Message{Subject: "flaps", Over: i%2 == 1, At: noon}, []string{"ops"})
	}
	if again := l.Add(notify.Message{Subject: "first", At: noon}, []string{"ops"}); len(l.Entries) != 101 || !cmp.Equal(l, again) {
		t.Errorf("the ledger has %d entries, want 101; changes from repeating the first message:\n%s", len(l.Entries), cmp.Diff(l, again))
	}
}

// Nodes that update their ledgers independently converge on the same ledger after merging.
func TestLedger_copiesConverge(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 1))
		nodes := []notify.Ledger{{Since: noon}, {Since: noon.Add(time.Second)}, {}}
		for range 400 {
			switch i := rng.IntN(3); rng.IntN(5) {
			case 0:
				nodes[i] = nodes[i].Merge(nodes[rng.IntN(3)])
			case 1:
				if e, ok := nodes[i].Next("ops", noon); ok {
					nodes[i] = nodes[i].Delivered(e, "ops")
				}
			default:
				m := notify.Message{Subject: fmt.Sprint(rng.IntN(60)), Over: rng.IntN(2) == 0, At: noon, SeenBy: pgcluster.NodeID(fmt.Sprint(i)), Summary: "text"}
				nodes[i] = nodes[i].Add(m, []string{"ops"})
			}
		}
		for step := range 9 {
			nodes[step%3] = nodes[step%3].Merge(nodes[(step+1)%3]).Merge(nodes[(step+2)%3])
		}
		if diff := cmp.Diff(nodes[0], nodes[1]) + cmp.Diff(nodes[0], nodes[2]); diff != "" {
			t.Fatalf("seed %d:\n%s", seed, diff)
		}
	}
}
