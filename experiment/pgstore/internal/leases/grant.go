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

var cursorPattern = regexp.MustCompile(`^(-?\d+)/(\d{1,18})/([\d:,]+)$`)

// parseCursor returns the transaction snapshot in the cursor that an SDK received with its last grant. It returns "" if
// the snapshot's transaction IDs may have another meaning now: the cursor comes from another database, or a restore has
// undone the renewal that issued the cursor.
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
	fullFiltersSQL = `SELECT filter, stray, prints FROM lease_print WHERE filter = ANY ($1)`
	newPrintsSQL   = fullFiltersSQL + ` AND xid >= pg_snapshot_xmin($2::text::pg_snapshot)::text::bigint AND xid < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
	AND (merged OR NOT pg_visible_in_snapshot(xid::text::xid8, $2::text::pg_snapshot))`

	fingerprintsSQL   = `SELECT string_agg(substring(uuid_send(unit_key) FOR 4), '') FROM `
	newAliasPrintsSQL = fingerprintsSQL + `alias WHERE person = ANY (ARRAY(
	SELECT person FROM alias
	WHERE changed >= pg_snapshot_xmin($1::text::pg_snapshot)::text::bigint AND changed < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
		AND NOT pg_visible_in_snapshot(changed::text::xid8, $1::text::pg_snapshot)))`
)

// addFingerprints adds to a grant the unit fingerprints that the SDK does not have yet. sdkFilters gives the filter ID
// of each layer that the SDK has, as of the transaction snapshot. The next grant may repeat some fingerprints.
func (m *Manager) addFingerprints(ctx context.Context, g *experiment.Grant, sdkFilters map[string]int64, snapshot string) error {
	p := grantReader{Grant: g, since: snapshot, layers: map[int64]string{}}
	for layer, id := range g.Holds {
		switch p.layers[id] = layer; {
		case layer == experiment.Catalogue:
		case g.Whole || sdkFilters[layer] != id:
			p.whole = append(p.whole, id)
		default:
			p.known = append(p.known, id)
		}
	}
	err := m.db.Read(ctx, p.read)
	switch {
	case tables.HasCode(err, pgerrcode.InvalidTextRepresentation):
		return &experiment.InvalidError{Field: "cursor", Reason: "is none that a node has given"}
	case err != nil:
		return fmt.Errorf("read filters: %w", err)
	case len(g.People) > maxPrints*experiment.PrintBytes:
		return &experiment.InvalidError{Field: "id", Reason: fmt.Sprintf("no lease is given, as more than %d ids were joined with others: ask the nodes", maxPrints)}
	}
	return nil
}

// grantReader reads the fingerprints of a grant.
type grantReader struct {
	*experiment.Grant

	since        string
	layers       map[int64]string // layer keys by filter ID
	whole, known []int64          // the filters that the SDK lacks, and the filters that it has
}

// deferredFiltersSQL returns the filters that would make this grant too large. Later grants include them.
const deferredFiltersSQL = `
SELECT ARRAY(SELECT filter FROM (
	SELECT filter, sum(sum(octet_length(prints))) OVER (ORDER BY filter ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before
	FROM lease_print WHERE filter = ANY ($1) GROUP BY filter
) sizes WHERE before > 4 << 20)`

func (p *grantReader) read(ctx context.Context, c *pgx.Conn) error {
	p.People, p.Strays, p.Members = nil, map[string][]byte{}, map[string][]byte{}
	if len(p.whole) > 1 {
		var later []int64
		if err := c.QueryRow(ctx, deferredFiltersSQL, p.whole).Scan(&later); err != nil {
			return err
		}
		p.whole = slices.DeleteFunc(p.whole, func(id int64) bool { return slices.Contains(later, id) })
		maps.DeleteFunc(p.Holds, func(_ string, id int64) bool { return slices.Contains(later, id) })
	}
	var b pgx.Batch
	if p.Whole {
		b.Queue(fingerprintsSQL+`(SELECT unit_key FROM alias LIMIT $1) some_of`, maxPrints+1).QueryRow(p.scanUnitFingerprints)
	}
	if p.Definitions != nil {
		b.Queue(fingerprintsSQL + `forced`).QueryRow(p.scanUnitFingerprints)
		b.Queue(tables.AttributeNamesSQL).QueryRow(func(r pgx.Row) error { return r.Scan(&p.Definitions.Fed) })
	}
	b.Queue(tables.GenericPlanSQL)
	if len(p.whole) > 0 {
		b.Queue(fullFiltersSQL, p.whole).Query(p.scanFilterFingerprints)
	}
	if !p.Whole {
		b.Queue(newPrintsSQL, p.known, p.since).Query(p.scanFilterFingerprints)
		b.Queue(newAliasPrintsSQL, p.since).QueryRow(p.scanUnitFingerprints)
	}
	return c.SendBatch(ctx, &b).Close()
}

func (p *grantReader) scanUnitFingerprints(r pgx.Row) error {
	var some []byte
	err := r.Scan(&some)
	p.People = append(p.People, some...)
	return err
}

func (p *grantReader) scanFilterFingerprints(r pgx.Rows) error {
	var filter int64
	var stray bool
	var some []byte
	_, err := pgx.ForEachRow(r, []any{&filter, &stray, &some}, func() error {
		of := p.Members
		if stray {
			of = p.Strays
		}
		of[p.layers[filter]] = append(of[p.layers[filter]], some...)
		return nil
	})
	return err
}
