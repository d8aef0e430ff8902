package raftstore

import (
	"testing"
	"testing/synctest"
)

func TestGates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGates()
		passed := map[string]bool{}
		pass := func(name string, term uint64) {
			go func() { g.await("n2", term); passed[name] = true }()
			synctest.Wait()
		}
		expect := func(when, name string, want bool) {
			t.Helper()
			synctest.Wait()
			if passed[name] != want {
				t.Errorf("%s: %s passed = %v, want %v", when, name, passed[name], want)
			}
		}

		pass("first", 1)
		expect("nothing is known", "first", true)
		g.record("n3", 1, false)
		g.record("n2", 1, true)
		pass("second", 1)
		expect("another node is away", "second", true)

		g.record("n2", 1, false)
		g.record("n2", 1, false)
		pass("third", 1)
		expect("the node is away", "third", false)
		pass("newer", 2)
		expect("a later term is here", "third", true)
		expect("the node is still away", "newer", false)
		g.record("n2", 2, true)
		expect("the node is back", "newer", true)

		g.record("n2", 2, false)
		pass("last", 2)
		expect("the node is away again", "last", false)
		g.release()
		expect("everybody is released", "last", true)
	})
}

// Removing an unreachable peer releases both the waiting replication and Raft's later attempts.
func TestGates_forget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGates()
		const id, term = "n2", 1
		g.record(id, term, false)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			g.await(id, term)         // This call blocks.
			g.record(id, term, false) // The attempt failed.
			g.await(id, term)         // Raft makes a last attempt after the removal.
		}()
		synctest.Wait()
		select {
		case <-ended:
			t.Fatal("replication to a peer that is unreachable was not blocked")
		default:
		}
		g.forget(id)
		synctest.Wait()
		select {
		case <-ended:
		default:
			g.release()
			t.Fatal("replication to a peer that was removed is blocked")
		}

		// After the peer is added again and reached, its gate works as before.
		g.record(id, term, true)
		g.record(id, term, false)
		held := make(chan struct{})
		go func() { defer close(held); g.await(id, term) }()
		synctest.Wait()
		select {
		case <-held:
			t.Error("replication to a peer that was added again is not blocked")
		default:
		}
		g.release()
	})
}
