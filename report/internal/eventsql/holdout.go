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
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// The two groups of a holdout report, which are used as treatment numbers.
const (
	HeldOut int16 = iota
	Treated
)

// Span is the time range of a holdout report. To is exclusive.
type Span struct{ From, To time.Time }

// includesSQL returns the condition that the event e is in the span. An order has the version and the buyer that it had at the span's end.
func (s Span) includesSQL(q *Query) string {
	from, to := q.timeSQL(s.From), q.timeSQL(s.To)
	return `(e.type NOT LIKE '(%' OR e.type = '` + ordertable.MovedType + `' AND e.valid_until >= ` + to + `)
				AND e.occurred_at >= ` + from + ` AND e.occurred_at < ` + to + ` AND ` + effectiveTimeSQL + ` < ` + to
}

// domainUnits describes the units of a holdout report, or the buyers of a time series.
type domainUnits struct {
	groups string // a FROM item with the result of domainGroupsSQL
	span   Span

	groupsInPostgres string // the query of domainGroupsSQL, for the statements that only PostgreSQL runs

	areBuyers bool // all buyers form one group, and groups is not used
}

// OfDomain returns a scope with the units of a domain instead of the units of a run. path has the domain, followed by
// its ancestors.
func (s Scope) OfDomain(ctx context.Context, path []experiment.Domain, unitType string, span Span) (Scope, error) {
	if s.until != nil { // A stop includes its own instant, but the span does not.
		s.until = new(span.To.Add(-time.Microsecond))
	}
	groups := domainGroupsSQL(path, unitType)
	if s.domain = (&domainUnits{groups: `(` + groups + `)`, span: span, groupsInPostgres: groups}); s.duck == nil {
		return s, nil
	}
	s.domain.groups = "domain_unit"
	return s, s.uploadGroups(ctx, groups)
}

// domainGroupsSQL selects the units of a domain. The treatment column is the unit's holdout group. Units that an ancestor
// domain holds out are in neither group. Units whose ID was deleted cannot be bucketed and are omitted. So are the testers of
// any experiment, whose treatments do not follow the holdout.
func domainGroupsSQL(path []experiment.Domain, unitType string) string {
	const testers = `SELECT coalesce(m.person, f.unit_key) FROM forced f LEFT JOIN alias m USING (unit_key)`
	conditions := []string{`u.type = ` + quote(unitType), `u.key NOT IN (` + testers + `)`}
	for i, d := range path[1:] {
		hash := bucketHashSQL(d.Salt, unitType)
		var slots []string
		for _, r := range path[i].Slots {
			slots = append(slots, hash+` >= `+slotStartSQL(r.From)+` AND `+hash+` < `+slotStartSQL(r.To))
		}
		conditions = append(conditions, `(`+strings.Join(slots, ` OR `)+`)`, bucketHashSQL(d.HoldoutSalt, unitType)+` >= `+slotStartSQL(d.Holdout))
	}
	group := fmt.Sprintf(`CASE WHEN %s < %s THEN %d ELSE %d END::smallint`, bucketHashSQL(path[0].HoldoutSalt, unitType), slotStartSQL(path[0].Holdout), HeldOut, Treated)
	return `SELECT u.key, ` + group + ` AS treatment FROM unit u WHERE ` + strings.Join(conditions, ` AND `)
}

// assignedSQL selects the domain's units that had an event in the span, other than a refund or a cancellation. The exposure is the first such event. A merged
// identity is bucketed by its canonical ID. The condition on $1 exists because every Query passes a run ID.
func (d domainUnits) assignedSQL(q *Query) string {
	if d.areBuyers {
		return d.span.buyersSQL(q)
	}
	return `
		SELECT seen.unit_key, u.treatment, 0::bigint AS version, first AS assigned_at, first AS exposed_at
		FROM (
			SELECT coalesce(m.person, e.unit_key) AS unit_key, min(e.occurred_at) AS first
			FROM event e
			LEFT JOIN alias m ON m.unit_key = e.unit_key
			WHERE ` + d.span.includesSQL(q) + ` AND (e.items_total <= 0) IS NOT TRUE
			GROUP BY 1
		) seen
		JOIN ` + d.groups + ` u ON u.key = seen.unit_key
		WHERE $1::integer IS NOT NULL`
}

// Enrolled counts the held-out units that nevertheless have a treatment in one of the given domains.
func (s Scope) Enrolled(ctx context.Context, domains []string) (units int64, err error) {
	var runs []int32
	err = s.Tx.QueryRow(ctx, `
SELECT ARRAY(
	SELECT r.id FROM run r JOIN experiment x ON x.id = r.experiment_id LEFT JOIN layer_domain d ON d.layer_id = x.layer_id
	WHERE coalesce(d.domain, '`+experiment.EveryoneDomain+`') = ANY ($1::text[]))`, domains).Scan(&runs)
	if err != nil {
		return 0, fmt.Errorf("list the runs of the domain: %w", err)
	}
	q := s.query()
	row, err := collectOne[struct{ Units int64 }](ctx, q, "count the held-out units that have a treatment", `
SELECT count(DISTINCT a.unit_key) AS units
FROM `+assignedIDsSQL(q, s)+` a JOIN assignment t ON t.unit_key = a.id
WHERE a.treatment = `+strconv.Itoa(int(HeldOut))+` AND `+inSQL(q, `t.run_id`, runs, "integer"))
	return row.Units, err
}

// Regrouped counts the merged identities that had an event in the span under an ID of the other group. Such a user has changed groups
// at the sign-in. converted counts those identities that also had an event of the type outcome.
func (s Scope) Regrouped(ctx context.Context, outcome string) (units, converted int64, err error) {
	if !s.Aliased {
		return 0, 0, nil
	}
	q, span := s.query(), s.domain.span
	row, err := collectOne[struct{ Units, Converted int64 }](ctx, q, "count the units that have changed their holdout group", `
SELECT count(*) AS units, count(*) FILTER (WHERE has_converted) AS converted FROM (
	SELECT bool_or(e.type = `+q.Arg(outcome, "text")+`) AS has_converted
	FROM `+assignedIDsSQL(q, s)+` a
	JOIN alias merged ON merged.unit_key = a.id
	JOIN event e ON e.unit_key = a.id
	LEFT JOIN `+s.domain.groups+` own ON own.key = a.id
	WHERE `+span.includesSQL(q)+`
	GROUP BY a.unit_key HAVING bool_or(own.treatment <> a.treatment)
) regrouped`)
	return row.Units, row.Converted, err
}

// withSample makes a statement that reads exposureSampleSQL work for the units of a domain too.
func (s Scope) withSample(sql string) string {
	if s.domain == nil {
		return sql
	}
	return strings.Replace(sql, exposureSampleSQL,
		`(SELECT key AS unit_key FROM (`+s.domain.groupsInPostgres+`) grouped WHERE $1::integer IS NOT NULL ORDER BY key LIMIT 1000)`, 1)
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

func quote(s string) string { return `'` + strings.ReplaceAll(s, `'`, `''`) + `'` }
