package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
)

// LogicalSlots records the primary's logical replication slots, so that the cluster can report which slots a change of
// primary has lost. The consumers of a lost slot would otherwise retry forever.
type LogicalSlots struct {
	Epoch uint64     `json:"epoch"` // The epoch whose primary reported Names.
	Names []string   `json:"names,omitempty"`
	Lost  []LostSlot `json:"lost,omitempty"`
}

// LostSlot is a logical slot that a new primary did not have.
type LostSlot = explain.LostSlot

// recordLogicalSlots records the logical slots that the open primary has reported. A lost slot is forgotten when it is
// recreated, or after explain.LostSlotTold.
func recordLogicalSlots(d *draft) {
	epoch := d.s.Primary.Epoch
	r, ok := d.v.report(d.s.Primary.Node, d.p)
	if !ok || epoch == 0 || r.LogicalSlotsIn != epoch {
		return
	}
	var was LogicalSlots
	if d.s.LogicalSlots != nil {
		was = *d.s.LogicalSlots
	}
	now := LogicalSlots{Epoch: epoch, Names: append([]string(nil), r.LogicalSlots...)}
	for _, lost := range was.Lost {
		if !slices.Contains(now.Names, lost.Name) && d.v.Wall.Sub(lost.At) < explain.LostSlotTold {
			now.Lost = append(now.Lost, lost)
		}
	}
	for _, name := range was.Names {
		if was.Epoch == epoch || slices.Contains(now.Names, name) {
			continue // The slot was dropped deliberately, or still exists.
		}
		now.Lost = append(now.Lost, LostSlot{Name: name, Epoch: epoch, At: d.v.Wall.UTC().Truncate(time.Second)})
		d.record(Event{
			At: d.v.Wall, Epoch: epoch, Kind: "slot lost", Node: r.Node,
			Reason: fmt.Sprintf("logical slot %s of epoch %d is not there: its reader cannot go on", name, was.Epoch),
		})
	}
	if d.s.LogicalSlots = nil; len(now.Names)+len(now.Lost) > 0 {
		d.s.LogicalSlots = &now
	}
}
