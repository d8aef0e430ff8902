package pipeline

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"time"
)

// FingerprintEvent identifies a version of an event. Voiding an event changes its type, and erasing its unit changes its
// unit key, so an outdated version has another fingerprint.
func FingerprintEvent(id, eventType, unitKey string) uint64 {
	sum := sha256.Sum256([]byte(id + "\x00" + eventType + "\x00" + unitKey))
	return binary.BigEndian.Uint64(sum[:])
}

// EventQuery selects the events of one generation that occurred at or after From and before To. A generation is a
// numbered history of the export stream. A new generation begins when changes are reverted, for example by a restore.
type EventQuery struct {
	Generation int64
	From, To   time.Time
	Cursor     string // The Next of the previous page, or "" for the first page.
}

// EventPage is a part of the events that a sink stores. An event can appear more than once, and a page can be empty.
//
//openapi:name SinkEventPage
type EventPage struct {
	// For each event, the first eight bytes of the SHA-256 of its ID, type and unit key, joined by zero bytes.
	Fingerprints []byte `json:"fingerprints,omitempty" jsonschema:"format=byte"`

	Next       string `json:"next,omitempty"`       // The cursor of the next page. Absent on the last page.
	Unreadable string `json:"unreadable,omitempty"` // Why xpd cannot read this sink. The other fields are then absent.
}

// FingerprintSize is the number of bytes for one event in EventPage.Fingerprints.
const FingerprintSize = 8

// EventPageSize is the approximate number of events that a sink reads for one page.
const EventPageSize = 200_000

// Add appends one event to the page.
func (p *EventPage) Add(id, eventType, unitKey string) {
	p.Fingerprints = binary.BigEndian.AppendUint64(p.Fingerprints, FingerprintEvent(id, eventType, unitKey))
}

// ListEvents reads a page of events back from a sink.
func ListEvents(ctx context.Context, w Writer, q EventQuery) (EventPage, error) {
	if lister, ok := w.(interface {
		ListEvents(ctx context.Context, q EventQuery) (EventPage, error)
	}); ok {
		return lister.ListEvents(ctx, q)
	}
	return EventPage{Unreadable: "xpd cannot read from this kind of sink"}, nil
}

// WhyUnreadable returns the reason why xpd cannot verify what a sink of this kind stores. It returns "" for a kind that xpd can read.
func (k Kind) WhyUnreadable() string {
	switch k {
	case KindKafka:
		return "a Kafka topic deletes messages after its retention period (seven days by default), and xpd cannot see what consumers have stored"
	case KindWebhook:
		return "xpd cannot see what the receiver of a webhook has stored"
	case KindParquet, KindClickHouse:
	}
	return ""
}

// ReadWarning returns a problem that a Writer has found and that does not stop it from writing, or "".
func ReadWarning(w Writer) string {
	if warner, ok := w.(interface{ Warning() string }); ok {
		return warner.Warning()
	}
	return ""
}
