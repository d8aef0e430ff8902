// Package ordertable has the conventions by which the table event stores the versions of orders. The writers, the erasure, the archive
// and the reports share these conventions. docs/internals/decisions/order-versions.md explains the design.
package ordertable

import (
	"crypto/md5" //nolint:gosec // PostgreSQL must compute the same hash.
	"fmt"
	"time"

	"github.com/google/uuid"
)

// MovedType is the type of a purchase whose order has gone to another buyer. Reports ignore the purchase, unless their cutoff precedes its
// column valid_until. The type differs from that of a voided event, because a later load can give the order back, but must not undo an
// operator's decision.
const MovedType = "(moved purchase)"

// IDFromApplication is the column id_origin of an event from the API whose ID looks derived. An application can derive its IDs too, and
// the rules for an event must not depend on the form of its ID. Release 0.5 did not set the column.
const IDFromApplication = 1

// LooksDerived reports whether id is a UUID of version 5, as xpd derives for versions and for the rows of files.
func LooksDerived(id [16]byte) bool { return id[6]>>4 == 5 }

// IndexedSQL is true if xpd has derived the ID of the event e. The index event_file_order finds such an event by its order ID.
const IndexedSQL = `(get_byte(uuid_send(e.id), 6) / 16 = 5 AND e.id_origin IS NULL)`

// Versions, the rows of files and the copies that an order's earlier buyers keep all have UUIDs of version 5. The variant digit of such a
// UUID tells the event's origin: 0 is the copy of an event from the API, 1 is a version or its copy, and a file's row has a standard variant.
const (
	// NotFromFileSQL is true if the columns id and id_origin belong to an event from the events API.
	NotFromFileSQL = `(substr(id::text, 15, 1) <> '5' OR substr(id::text, 20, 1) = '0' OR id_origin IS NOT NULL)`

	// FromTableSQL is true if these columns belong to a version. The column valid_from cannot show that, because a plain total gets that
	// column when its order moves.
	FromTableSQL = `(substr(id::text, 15, 1) = '5' AND substr(id::text, 20, 1) = '1' AND id_origin IS NULL)`

	// CopyVariantSQL is the variant digit for a copy of the event with these columns.
	CopyVariantSQL = `CASE WHEN ` + NotFromFileSQL + ` THEN '0' ELSE substr(id::text, 20, 1) END`
)

// NewEventID returns a random ID for a version, for which IndexedSQL and FromTableSQL are true.
func NewEventID() [16]byte {
	id := uuid.NewSHA1(uuid.New(), nil)
	id[8] = id[8]&0x0f | 0x10
	return id
}

// IsFromTable is the equivalent of FromTableSQL, for an ID that xpd has derived.
func IsFromTable(id [16]byte) bool { return LooksDerived(id) && id[8]>>4 == 1 }

// RebuiltStampLead is the time by which the creation stamp of a rebuilt version precedes its time of placing. A version is rebuilt from
// the old row of an update, if the order predates its trigger. Reports recognize such a version by this stamp.
const RebuiltStampLead = time.Microsecond

// RestatedAt returns the time of change of an imported row that replaces its order's whole history.
func RestatedAt() time.Time { return time.Unix(1, 0).UTC() }

// AnonymousID returns the ID that an order with versions has after its buyer's erasure, and by which later changes find the order.
func AnonymousID(unitType, order string) string {
	return fmt.Sprintf("%x", PlaceholderKey(unitType, order))
}

// AnonymousIDSQL is AnonymousID for the event e of the unit u.
const AnonymousIDSQL = `md5(convert_to(u.type || ' ' || e.order_id, 'UTF8'))`

// PlaceholderKey returns the unit key for the new events of an anonymous order whose earlier events are archived. In SQL, the key is the
// anonymous ID as a UUID.
func PlaceholderKey(unitType, order string) [16]byte {
	return md5.Sum([]byte(unitType + " " + order)) //nolint:gosec // as above
}

// AnchorID returns the ID that release 0.5 gave to the first stored version of an order.
func AnchorID(unitType, order string, placedAt time.Time) [16]byte {
	namespace := uuid.MustParse("c3a1f0de-6b57-4a39-8f0c-52d7e94b1a68")
	return uuid.NewSHA1(namespace, fmt.Appendf(nil, "%s %d %s", unitType, placedAt.UnixMicro(), order))
}

// LaterAnchorID returns the ID that a restore gives to a later version with the ID anchor. Release 0.5 reused that ID while the order's
// first version was archived.
func LaterAnchorID(anchor [16]byte, receivedAt time.Time) [16]byte {
	return uuid.NewSHA1(anchor, fmt.Append(nil, receivedAt.UnixMicro()))
}
