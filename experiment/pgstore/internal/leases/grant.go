package leases

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// cursorPattern matches a cursor: the database's system identifier, the renewal number and a transaction snapshot.
var cursorPattern = regexp.MustCompile(`^(-?\d+)/(\d{1,18})/([\d:,]+)$`)

// parseCursor returns the transaction snapshot in the cursor that an SDK received with its last grant. It returns "" if
// the snapshot's transaction IDs may have another meaning now: the cursor comes from another database, or a restore has
// undone the renewal that issued the cursor. lastRenewal is the number of the lease's previous renewal in this database.
func parseCursor(cursor, systemID string, lastRenewal int64) string {
	parts := cursorPattern.FindStringSubmatch(cursor)
	if parts == nil || parts[1] != systemID {
		return ""
	}
	if no, _ := strconv.ParseInt(parts[2], 10, 64); no > lastRenewal { // the pattern guarantees a number
		return ""
	}
	return parts[3]
}

const (
	// fullFiltersSQL returns all fingerprints of the filters in $1. newFingerprintsSQL returns only the rows that were written
	// since the transaction snapshot $2, which may repeat older fingerprints if mergeFingerprintsSQL has combined rows.
	fullFiltersSQL     = `SELECT filter, stray, prints FROM lease_print WHERE filter = ANY ($1)`
	newFingerprintsSQL = fullFiltersSQL + ` AND xid >= pg_snapshot_xmin($2::text::pg_snapshot)::text::bigint AND xid < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
	AND (merged OR NOT pg_visible_in_snapshot(xid::text::xid8, $2::text::pg_snapshot))`

	// fingerprintsSQL concatenates the fingerprints of the units in a table, which the caller appends. newAliasFingerprintsSQL
	// does so for all IDs of the merged identities that have changed since the transaction snapshot $1.
	fingerprintsSQL         = `SELECT string_agg(substring(uuid_send(unit_key) FOR 4), '') FROM `
	newAliasFingerprintsSQL = fingerprintsSQL + `alias WHERE person = ANY (ARRAY(
	SELECT person FROM alias
	WHERE changed >= pg_snapshot_xmin($1::text::pg_snapshot)::text::bigint AND changed < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
		AND NOT pg_visible_in_snapshot(changed::text::xid8, $1::text::pg_snapshot)))`
)

// addFingerprints adds to a grant, the response to a lease renewal, the fingerprints (prefixes of unit keys) that the SDK does
// not have yet. They identify units that the SDK cannot evaluate locally. A filter is the set of fingerprints of one layer.
// sdkFilters gives the filter ID of each layer that the SDK has, as of the transaction snapshot. If g.Whole is set, the SDK
// needs all fingerprints. The next grant may repeat some fingerprints. lists names the ID lists to include.
func (m *Manager) addFingerprints(ctx context.Context, g *experiment.Grant, sdkFilters map[string]int64, lists []int32, snapshot string) error {
	p := grantReader{Grant: g, since: snapshot, lists: lists, layers: map[int64]string{}}
	for layer, id := range g.Holds {
		switch p.layers[id] = layer; {
		case layer == experiment.Catalogue: // This pseudo-layer for the list of experiments has no filter.
		case g.Whole || sdkFilters[layer] != id:
			p.missingFilters = append(p.missingFilters, id)
		default:
			p.knownFilters = append(p.knownFilters, id)
		}
	}
	err := m.db.Read(ctx, p.read)
	switch {
	case tables.HasCode(err, pgerrcode.InvalidTextRepresentation):
		return &experiment.InvalidError{Field: "cursor", Reason: "is not a cursor that a node has issued: send the cursor of the last renewal, or no cursor"}
	case err != nil:
		return fmt.Errorf("read the unit filters of the lease: %w", err)
	case len(g.People) > maxFingerprints*experiment.PrintBytes: // People holds the fingerprints of testers and merged IDs.
		return &experiment.InvalidError{
			Field:  "id",
			Reason: fmt.Sprintf("cannot get a lease, because more than %d IDs are merged with other IDs: request treatments from the nodes instead", maxFingerprints),
		}
	}
	return nil
}

// grantReader reads the fingerprints of a grant.
type grantReader struct {
	*experiment.Grant

	since                        string           // the transaction snapshot of the SDK's last grant
	lists                        []int32          // the ID lists to include
	layers                       map[int64]string // layer keys by filter ID
	missingFilters, knownFilters []int64          // the filters that the SDK lacks, and the filters that it has
}

// deferredFiltersSQL returns the filters that come after the first 4 MiB, to limit the size of a grant. Later grants include them.
const deferredFiltersSQL = `
SELECT ARRAY(SELECT filter FROM (
	SELECT filter, sum(sum(octet_length(prints))) OVER (ORDER BY filter ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before
	FROM lease_print WHERE filter = ANY ($1) GROUP BY filter
) sizes WHERE before > 4 << 20)`

// read fills in the grant's fingerprints: People for testers and merged IDs, Strays for units whose assignment disagrees with
// the current slots and weights, and Members for enrolled units that a rule or a pause might now exclude. It removes
// from p.Holds the layers whose filters would make the grant too large (see deferredFiltersSQL).
func (p *grantReader) read(ctx context.Context, c *pgx.Conn) error {
	p.People, p.Strays, p.Members = nil, map[string][]byte{}, map[string][]byte{}
	if len(p.missingFilters) > 1 {
		var deferred []int64
		if err := c.QueryRow(ctx, deferredFiltersSQL, p.missingFilters).Scan(&deferred); err != nil {
			return err
		}
		p.missingFilters = slices.DeleteFunc(p.missingFilters, func(id int64) bool { return slices.Contains(deferred, id) })
		maps.DeleteFunc(p.Holds, func(_ string, id int64) bool { return slices.Contains(deferred, id) })
	}
	var b pgx.Batch
	if p.Whole {
		b.Queue(fingerprintsSQL+`(SELECT unit_key FROM alias LIMIT $1) some_of`, maxFingerprints+1).QueryRow(p.scanUnitFingerprints)
	}
	if p.Definitions != nil {
		b.Queue(fingerprintsSQL + `forced`).QueryRow(p.scanUnitFingerprints)
		b.Queue(tables.AttributeNamesSQL).QueryRow(func(r pgx.Row) error { return r.Scan(&p.Definitions.Fed) })
	}
	b.Queue(tables.GenericPlanSQL)
	if len(p.missingFilters) > 0 {
		b.Queue(fullFiltersSQL, p.missingFilters).Query(p.scanFilterFingerprints)
	}
	if !p.Whole {
		b.Queue(newFingerprintsSQL, p.knownFilters, p.since).Query(p.scanFilterFingerprints)
		b.Queue(newAliasFingerprintsSQL, p.since).QueryRow(p.scanUnitFingerprints)
	}
	if p.Definitions != nil { // The lists come last, so that they cover every merge that People reports.
		QueueLists(&b, p.lists, "", &p.Lists)
	} else {
		QueueLists(&b, p.lists, p.since, &p.Lists)
	}
	return c.SendBatch(ctx, &b).Close()
}

func (p *grantReader) scanUnitFingerprints(r pgx.Row) error {
	var fingerprints []byte
	err := r.Scan(&fingerprints)
	p.People = append(p.People, fingerprints...)
	return err
}

func (p *grantReader) scanFilterFingerprints(r pgx.Rows) error {
	var filter int64
	var stray bool
	var fingerprints []byte
	_, err := pgx.ForEachRow(r, []any{&filter, &stray, &fingerprints}, func() error {
		byLayer := p.Members
		if stray {
			byLayer = p.Strays
		}
		byLayer[p.layers[filter]] = append(byLayer[p.layers[filter]], fingerprints...)
		return nil
	})
	return err
}
