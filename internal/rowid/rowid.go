// Package rowid derives the IDs of imported events, so that a row gets the same ID every time it is read. If the derivation changed, every
// event would be imported a second time.
package rowid

import (
	"encoding/binary"
	"strconv"
	"time"

	"github.com/google/uuid"
)

// namespace keeps the IDs of imported events distinct from other version 5 UUIDs.
const namespace = "6f0e0d5a-9d0b-4c39-8c7e-0f6f3a7b1c55"

// Row has the fields that identify an imported event. Properties other than the item are omitted, because a later file may add
// properties to the same event.
type Row struct {
	UnitType, Unit, Type string
	ChangedAt            time.Time // The versions of an order often share their ID in the source system.
	Item                 *string

	SourceID string // the row's ID in the source system, if any
	IsRefund bool   // A refund often has the source ID of its purchase, and both have the same event type.

	// These fields count only without a SourceID.
	OccurredAt            time.Time
	Value                 *float64
	ItemsTotal, Discounts *int64
	Currency, Order       string
}

// ID returns a version 5 UUID. The fields are length-prefixed, so that different field lists never encode alike.
func (r Row) ID() uuid.UUID {
	fields := []string{r.UnitType, r.Unit, r.Type, r.SourceID}
	if r.SourceID == "" {
		fields = append(fields, formatTime(r.OccurredAt), formatFloat(r.Value), formatInt(r.ItemsTotal), formatInt(r.Discounts), r.Currency)
		if r.Order != "" {
			fields = append(fields, r.Order)
		}
	} else if r.IsRefund {
		fields = append(fields, "refund")
	}
	if !r.ChangedAt.IsZero() {
		fields = append(fields, "changed_at", formatTime(r.ChangedAt))
	}
	if r.Item != nil {
		fields = append(fields, "item", *r.Item)
	}
	var name []byte
	for _, f := range fields {
		name = binary.AppendUvarint(name, uint64(len(f)))
		name = append(name, f...)
	}
	return uuid.NewSHA1(uuid.MustParse(namespace), name)
}

// The following formats are part of every stored ID, and so are not shared with code that formats values for display.

func formatTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

func formatFloat(v *float64) string {
	if v == nil {
		return ""
	}
	return strconv.FormatFloat(*v, 'g', -1, 64)
}

func formatInt(v *int64) string {
	if v == nil {
		return ""
	}
	return strconv.FormatInt(*v, 10)
}
