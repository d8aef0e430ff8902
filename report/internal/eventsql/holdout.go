package eventsql

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// The two groups of a holdout report, which are used as treatment numbers.
const (
	HeldOut int16 = iota
	Treated
)

// Span is the time range of a holdout report. To is exclusive.
type Span struct{ From, To time.Time }

// OfDomain returns a scope with the units of a domain instead of the units of a run. path has the domain, followed by
// its ancestors.
func (s Scope) OfDomain(path []experiment.Domain, unitType string, span Span) Scope {
	s.domain = domainUnitsSQL(path, unitType, span)
	return s
}

// domainUnitsSQL selects the units of a domain that had an event in the given span. The treatment column is the unit's
// holdout group, and the exposure is its first event in the span. Units that an ancestor domain holds out are in
// neither group. A merged identity is bucketed by its canonical ID. Units whose ID was deleted cannot be bucketed and
// are omitted.
func domainUnitsSQL(path []experiment.Domain, unitType string, span Span) string {
	conditions := []string{`u.type = ` + quote(unitType)}
	for i, d := range path[1:] {
		hash := bucketHashSQL(d.Salt, unitType)
		var slots []string
		for _, r := range path[i].Slots {
			slots = append(slots, hash+` >= `+slotStartSQL(r.From)+` AND `+hash+` < `+slotStartSQL(r.To))
		}
		conditions = append(conditions, `(`+strings.Join(slots, ` OR `)+`)`, bucketHashSQL(d.HoldoutSalt, unitType)+` >= `+slotStartSQL(d.Holdout))
	}
	group := fmt.Sprintf(`CASE WHEN %s < %s THEN %d ELSE %d END::smallint`, bucketHashSQL(path[0].HoldoutSalt, unitType), slotStartSQL(path[0].Holdout), HeldOut, Treated)
	return `
		SELECT seen.unit_key, ` + group + ` AS treatment, 0::bigint AS version, first AS assigned_at, first AS exposed_at
		FROM (
			SELECT coalesce(m.person, e.unit_key) AS unit_key, min(e.occurred_at) AS first
			FROM event e
			LEFT JOIN alias m ON m.unit_key = e.unit_key
			WHERE e.type NOT LIKE '(%' AND e.occurred_at >= ` + timeSQL(span.From) + ` AND e.occurred_at < ` + timeSQL(span.To) + `
			GROUP BY 1
		) seen
		JOIN unit u ON u.key = seen.unit_key
		WHERE ` + strings.Join(conditions, ` AND `)
}

// populationOfDomain returns the SQL fragments that select the units of a holdout report, given a query from domainUnitsSQL.
// The condition on $1 is always true. It exists because every Query passes the run ID as $1, although a holdout has no run.
func populationOfDomain(unitsSQL string) population {
	pop := populationOf(true, tablesAsOf(nil))
	const run = ` WHERE $1::integer IS NOT NULL`
	pop.assigned = `(` + unitsSQL + `) a CROSS JOIN LATERAL (SELECT a.exposed_at) x` + run
	pop.exposed = `(` + unitsSQL + `) a
		CROSS JOIN LATERAL (SELECT a.exposed_at) x
		LEFT JOIN alias m ON m.person = a.unit_key
		JOIN event e ON e.unit_key = coalesce(m.unit_key, a.unit_key)` + run
	pop.conflicting = `SELECT NULL::uuid WHERE false`
	return pop
}

// Enrolled counts the held-out units that nevertheless have a treatment in one of the given domains.
func (s Scope) Enrolled(ctx context.Context, domains []string) (units int64, err error) {
	sql := `
SELECT count(DISTINCT a.unit_key)
FROM (` + s.domain + `) a
LEFT JOIN alias m ON m.person = a.unit_key
JOIN assignment t ON t.unit_key = coalesce(m.unit_key, a.unit_key)
JOIN run r ON r.id = t.run_id
JOIN experiment x ON x.id = r.experiment_id
LEFT JOIN layer_domain d ON d.layer_id = x.layer_id
WHERE a.treatment = ` + strconv.Itoa(int(HeldOut)) + ` AND $1::integer IS NOT NULL
	AND coalesce(d.domain, '` + experiment.EveryoneDomain + `') = ANY ($2::text[])`
	err = s.Tx.QueryRow(ctx, sql, s.Run, domains).Scan(&units)
	return units, err
}

// bucketHashSQL returns an SQL expression for the hash of the unit u under a salt. It is the hash that package
// experiment uses for bucketing, before scaling to slots.
func bucketHashSQL(salt []byte, unitType string) string {
	var prefix []byte
	for _, part := range []string{string(salt), unitType} {
		prefix = binary.BigEndian.AppendUint32(prefix, uint32(len(part))) //nolint:gosec // both are short
		prefix = append(prefix, part...)
	}
	return fmt.Sprintf(`sha256('\x%x'::bytea || int4send(octet_length(u.id)) || convert_to(u.id, 'UTF8'))`, prefix)
}

// slotStartSQL returns an SQL literal for the lowest hash that maps to a slot. slot ranges from 0 to SlotCount.
func slotStartSQL(slot int) string {
	if slot == experiment.SlotCount {
		return `'\x` + strings.Repeat("ff", 33) + `'::bytea` // longer, and therefore greater, than any hash
	}
	least := new(big.Int).Lsh(big.NewInt(int64(slot)), 64)
	least.Add(least, big.NewInt(experiment.SlotCount-1)).Div(least, big.NewInt(experiment.SlotCount))
	return fmt.Sprintf(`'\x%016x'::bytea`, least)
}

func timeSQL(at time.Time) string { return quote(at.UTC().Format(time.RFC3339Nano)) + `::timestamptz` }

func quote(s string) string { return `'` + strings.ReplaceAll(s, `'`, `''`) + `'` }
