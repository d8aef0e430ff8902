package failover

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// recordDivergedWAL adds a history event for each batch of diverged WAL (pgcluster.SetAside) that a node has saved.
// Diverged WAL is WAL that a former primary wrote but that the cluster never received. State.Aside holds the time of
// each node's newest recorded batch, so that no batch is recorded twice.
func (d *draft) recordDivergedWAL() {
	for _, m := range d.s.Members {
		r, ok := d.v.report(m.ID, d.p)
		if !ok {
			continue
		}
		for _, a := range d.unrecordedWAL(m.ID, r.SetAside) {
			d.recordDivergedBatch(m.ID, a)
		}
	}
}

// unrecordedWAL returns the batches in saved that have not been recorded yet, oldest first. Timestamps serve only as
// identifiers, because the node's clock may have stepped back. If the node no longer has the newest recorded batch, the
// function checks the history instead, and batches that have left the history are recorded again.
func (d *snapshot) unrecordedWAL(id pgcluster.NodeID, saved []pgcluster.SetAside) []pgcluster.SetAside {
	newest := func(a pgcluster.SetAside) bool { return a.At.Equal(d.s.Aside[id]) }
	if i := slices.IndexFunc(saved, newest); i >= 0 {
		return saved[i+1:]
	}
	var out []pgcluster.SetAside
	for _, a := range saved {
		matches := func(e Event) bool { return e.Node == id && e.SetAside != nil && e.SetAside.At.Equal(a.At) }
		if !slices.ContainsFunc(d.s.History, matches) {
			out = append(out, a)
		}
	}
	return out
}

// recordDivergedBatch adds the history event for batch a, and stores the batch's time in State.Aside as the newest of node id.
func (d *draft) recordDivergedBatch(id pgcluster.NodeID, a pgcluster.SetAside) {
	a.At = a.At.UTC().Round(0) // Normalize the time so that it is unchanged when read back from the Raft log.
	known := map[pgcluster.NodeID]time.Time{id: a.At}
	maps.Copy(known, d.s.Aside)
	known[id] = a.At
	maps.DeleteFunc(known, func(id pgcluster.NodeID, _ time.Time) bool { _, member := d.s.Member(id); return !member })
	d.s.Aside = known
	end := "an unknown LSN"
	if a.To != 0 {
		end = a.To.String()
	}
	d.record(Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "set aside", Node: id, SetAside: &a,
		Reason: fmt.Sprintf("%d bytes of diverged WAL, from %s to %s, are saved in %s", a.Bytes, a.From, end, a.Path),
	})
}
