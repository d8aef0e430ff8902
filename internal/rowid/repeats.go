package rowid

import "time"

// Imports skip the rows that repeat stored events, and reports look for the remaining duplicates. Both use the definitions in this file.

// RepeatsProperty is the property in which a skipped row, stored as a voided event, has the ID of the event that counts instead.
const RepeatsProperty = "repeats_event"

// MayBeDate reports whether a timestamp is a full quarter of an hour, as midnight is in every time zone. Separate events often share such
// a timestamp.
func MayBeDate(at time.Time) bool { return at.Truncate(15 * time.Minute).Equal(at) }

// MaxZoneOffset is the largest offset of a time zone from UTC.
const MaxZoneOffset = 14 * time.Hour

// MayDifferByZone reports whether two precise timestamps may be one local time that was read in two time zones.
func MayDifferByZone(a, b time.Time) bool {
	shift := a.Sub(b).Abs()
	return shift > 0 && shift <= MaxZoneOffset && shift%(15*time.Minute) == 0 && !MayBeDate(a)
}
