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
	Epoch uint64     `json:"epoch"` // The epoch whose primary reported Names, or 0 if that primary is in the other site.
	Names []string   `json:"names,omitempty"`
	Lost  []LostSlot `json:"lost,omitempty"`
}

// LostSlot is a logical slot that a new primary did not have.
type LostSlot = explain.LostSlot

// recordLogicalSlots records the logical slots that the current primary has reported. A lost slot is forgotten when it
// is recreated, or after the reporting period explain.LostSlotTold.
func recordLogicalSlots(d *draft) {
	epoch := d.s.Primary.Epoch
	r, ok := d.v.report(d.s.Primary.Node, d.p)
	if !ok || epoch == 0 || r.LogicalSlotsIn != epoch {
		return
	}
	var previous LogicalSlots
	if d.s.LogicalSlots != nil {
		previous = *d.s.LogicalSlots
	}
	current := LogicalSlots{Epoch: epoch, Names: append([]string(nil), r.LogicalSlots...)}
	for _, lost := range previous.Lost {
		if !slices.Contains(current.Names, lost.Name) && d.v.Wall.Sub(lost.At) < explain.LostSlotTold {
			current.Lost = append(current.Lost, lost)
		}
	}
	for _, name := range previous.Names {
		if previous.Epoch == epoch || slices.Contains(current.Names, name) {
			continue // The slot was dropped deliberately, or still exists.
		}
		current.Lost = append(current.Lost, LostSlot{Name: name, Epoch: epoch, At: d.v.Wall.UTC().Truncate(time.Second)})
		d.record(Event{
			At: d.v.Wall, Epoch: epoch, Kind: "slot lost", Node: r.Node,
			Reason: fmt.Sprintf("logical slot %s is missing on the new primary, so its consumer cannot continue", name),
		})
	}
	if d.s.LogicalSlots = nil; len(current.Names)+len(current.Lost) > 0 {
		d.s.LogicalSlots = &current
	}
}
