package csvimport

import (
	"hash/maphash"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/property"
)

// maxSeen is the largest number of event IDs that duplicateEvents remembers.
const maxSeen = 1 << 20

// duplicateEvents counts the events that have the ID of an earlier event in the same file. The service stores only the first.
type duplicateEvents struct {
	seed maphash.Seed
	seen map[uint64]uint64 // the hash of an event's content, by the hash of its ID

	repeats       int64  // events without an ID of their own that equal an earlier event
	conflicts     int64  // events that have the ID of an earlier event in the source system, but other content
	firstConflict string // the source system's ID of the first such event
}

// addEvent counts e if its ID has occurred before. sourceID is the line's ID in the source system, or "".
func (d *duplicateEvents) addEvent(sourceID string, e client.ImportedEvent) {
	if !e.ChangedAt.IsZero() { // The service ignores the ID of an order's version, and repeatedOrders finds its duplicates.
		return
	}
	if d.seen == nil {
		d.seed, d.seen = maphash.MakeSeed(), map[uint64]uint64{}
	}
	id, content := maphash.String(d.seed, e.ID), uint64(0)
	if sourceID != "" {
		content = d.hashContent(e)
	}
	switch earlier, repeated := d.seen[id]; {
	case !repeated && len(d.seen) < maxSeen:
		d.seen[id] = content
	case repeated && sourceID == "":
		d.repeats++
	case repeated && earlier != content:
		if d.conflicts++; d.conflicts == 1 {
			d.firstConflict = strings.Clone(sourceID)
		}
	}
}

func (d *duplicateEvents) hashContent(e client.ImportedEvent) uint64 {
	sum := maphash.Comparable(d.seed, [...]string{e.Unit, e.Type, e.Currency, e.OrderID, floatText(e.Value), intText(e.ItemsTotal), intText(e.Discounts)})
	sum += maphash.Comparable(d.seed, e.OccurredAt.UnixMicro())
	for name, value := range e.Properties {
		sum += maphash.Comparable(d.seed, [...]string{name, property.Format(value.Any())})
	}
	return sum
}

// listRemarks returns notes for the user. Keep their wording: package feed/convert matches on "counts once" and the flag names.
func (d *duplicateEvents) listRemarks() (notes []string) {
	if d.repeats > 0 {
		notes = append(notes, pluralize(d.repeats, "event")+" duplicated an earlier event, and each event counts once: "+
			"if these are separate events, distinguish them by --event-id-column or --occurred-at-column, or the lines of an order by --item-column")
	}
	if d.conflicts > 0 {
		notes = append(notes, "ignored "+pluralize(d.conflicts, "event")+" with the ID of an earlier event but other values, first for the ID "+
			d.firstConflict+": give each event its own ID")
	}
	return notes
}
