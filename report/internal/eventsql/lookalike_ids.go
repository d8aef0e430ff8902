package eventsql

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// IDs are compared byte by byte. A spreadsheet drops leading zeros, and some platforms print UUIDs in upper case, so a source's
// events can miss their units without any error.

const (
	// sampledIDsSQL selects a sample of the IDs that were exposed in the run $1. Erased units have no ID.
	sampledIDsSQL = `
SELECT u.type, u.id
FROM ` + exposureSampleSQL + ` x
CROSS JOIN LATERAL (SELECT type, id FROM unit WHERE key = x.unit_key OFFSET 0) u`

	// lookalikesSQL counts the owners $5 of the unit keys $6 that have events of the types $2 between the times $3 and $4. It ignores the keys
	// that are merged, or are in the run $1 themselves.
	lookalikesSQL = `
SELECT count(DISTINCT owner) AS units FROM unnest($5::integer[], $6::uuid[]) spelling (owner, key)
WHERE EXISTS (SELECT FROM event WHERE unit_key = spelling.key AND type = ANY ($2) AND occurred_at BETWEEN $3 AND $4 OFFSET 0)
	AND NOT EXISTS (SELECT FROM assignment WHERE unit_key = spelling.key AND run_id = $1 OFFSET 0)
	AND NOT EXISTS (SELECT FROM alias WHERE unit_key = spelling.key OFFSET 0)`
)

// listOtherSpellings returns an ID in upper and in lower case, and with a trailing space. For a number, it returns the number with fewer or a few
// more leading zeros, and with decimal zeros.
func listOtherSpellings(id string) []string {
	const maxAddedZeros, minPaddedDigits = 4, 10
	spellings := []string{strings.ToLower(id), strings.ToUpper(id)}
	if digits := strings.TrimLeft(id, "0"); digits != "" && strings.Trim(id, "0123456789") == "" {
		for spellings = []string{id + ".0", id + ".00"}; len(digits) <= max(len(id)+maxAddedZeros, minPaddedDigits); digits = "0" + digits {
			spellings = append(spellings, digits)
		}
	}
	return slices.DeleteFunc(append(spellings, id+" "), func(s string) bool { return s == id })
}

// FindLookalikeIDs counts the units in a sample whose ID has events for e's metrics under another spelling. It returns nil if there are none.
func (s Scope) FindLookalikeIDs(ctx context.Context, e experiment.Experiment, since time.Time) (found *content.LookalikeIDs, err error) {
	sample, err := collect[experiment.Unit](ctx, s.postgresQuery(s.Run), "read a sample of the exposed IDs", s.withSample(sampledIDsSQL))
	if err != nil {
		return nil, err
	}
	var owners []int
	var keys [][16]byte
	for i, u := range sample {
		for _, id := range listOtherSpellings(u.ID) {
			owners, keys = append(owners, i), append(keys, experiment.Unit{Type: u.Type, ID: id}.Key())
		}
	}
	q := s.postgresQuery(s.Run, listEventTypes(e), since.Add(-s.tolerance), s.Horizon, owners, keys)
	row, err := collectOne[struct{ Units int64 }](ctx, q, "look for events under other spellings of the exposed IDs", lookalikesSQL)
	if row.Units > 0 {
		found = &content.LookalikeIDs{Units: row.Units, Sample: int64(len(sample))}
	}
	return found, err
}
