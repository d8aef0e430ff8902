package pgstore

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// Leases keeps those of processes that decide by themselves, and takes what they have decided.
type Leases struct{ s *Store }

// LeasesOf returns those of a store.
func LeasesOf(s *Store) Leases { return Leases{s} }

const leasesSQL = `
SELECT id::text, name, extract(epoch FROM length)::float8, renewed_at, ends_at, holds,
	holds && ARRAY(SELECT layer FROM lease_recall r WHERE r.ends_at > clock_timestamp()), ends_at - clock_timestamp()
FROM lease
WHERE ends_at > clock_timestamp()`

type leaseRow struct {
	experiment.Lease

	Left time.Duration
}

func leasesOfRows(rows []leaseRow) []experiment.Lease {
	out := make([]experiment.Lease, len(rows))
	for i, r := range rows {
		out[i] = r.Lease
		out[i].RenewedAt, out[i].EndsAt = r.RenewedAt.UTC(), r.EndsAt.UTC()
	}
	return out
}

// Leases returns those that have not ended, by name.
func (l Leases) Leases(ctx context.Context) ([]experiment.Lease, error) {
	var found []leaseRow
	err := l.s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		if _, err := c.Exec(ctx, adoptLeasesSQL); err != nil { // or one would be missing that an edit waits for
			return err
		}
		rows, err := c.Query(ctx, leasesSQL+` ORDER BY name, id`)
		if err == nil {
			found, err = pgx.CollectRows(rows, pgx.RowToStructByPos[leaseRow])
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list leases: %w", err)
	}
	return leasesOfRows(found), nil
}

// End ends the lease of a process that somebody knows to be dead. It returns experiment.ErrNotFound.
func (l Leases) End(ctx context.Context, id [16]byte) error {
	return l.s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		tag, err := c.Exec(ctx, `UPDATE lease SET holds = '{}', ends_at = least(ends_at, clock_timestamp()) WHERE id = $1`, id)
		if err == nil && tag.RowsAffected() == 0 {
			return experiment.ErrNotFound
		}
		return err
	})
}

// A lease holds what its process says and what it is granted. A renewal may be under way twice, and
// either answer may be the one that counts, so the second only adds. It always writes: its commit
// proves what it has read.
const renewSQL = `
WITH free AS (
	SELECT layer, id FROM lease_filter WHERE state = 'ready' AND version = (SELECT version FROM definitions)
	UNION ALL SELECT '` + experiment.Catalogue + `', 0
), recalled AS (
	SELECT layer FROM lease_recall WHERE ends_at > clock_timestamp()
), granted AS (
	SELECT * FROM free WHERE layer NOT IN (TABLE recalled) AND NOT @end
), renewed AS (
	INSERT INTO lease (id, name, no, length, renewed_at, ends_at, server, holds)
	VALUES (@id, @name, @no, @length::interval, clock_timestamp(), clock_timestamp() + @length::interval, pg_postmaster_start_time(),
		ARRAY(SELECT unnest(@holds::text[]) UNION SELECT layer FROM granted ORDER BY 1))
	ON CONFLICT (id) DO UPDATE
	SET no = excluded.no, length = excluded.length, renewed_at = excluded.renewed_at, ends_at = excluded.ends_at, server = excluded.server,
		holds = CASE WHEN lease.no < excluded.no THEN excluded.holds ELSE ARRAY(SELECT DISTINCT unnest(lease.holds || excluded.holds) ORDER BY 1) END
	WHERE lease.no <= excluded.no
	RETURNING true
)
SELECT EXISTS (TABLE renewed), version, (SELECT coalesce(jsonb_object_agg(layer, id), '{}') FROM granted),
	EXISTS (SELECT key FROM layer EXCEPT SELECT layer FROM free EXCEPT TABLE recalled EXCEPT SELECT layer FROM lease_filter WHERE state = 'too large' AND version = d.version),
	coalesce((SELECT no FROM lease WHERE id = @id), 0), (SELECT system_identifier::text FROM pg_control_system()), pg_current_snapshot()::text
FROM definitions d`

// renewed is what a renewal has found.
type renewed struct {
	taken   bool // no later one was there before it
	version int64
	holds   map[string]int64
	unmade  bool // a layer has no filter

	earlier      int64 // the number of the renewal before
	system, seen string
}

// Renew answers a valid renewal. It returns experiment.ErrConflict if a later one has overtaken it.
func (l Leases) Renew(ctx context.Context, id [16]byte, r experiment.Renewal) (experiment.Grant, error) {
	snap, err := l.s.definitions(ctx)
	if err != nil {
		return experiment.Grant{}, err
	}
	found, err := l.renew(ctx, id, r)
	earlier := found.earlier
	for err == nil && found.taken && found.version != snap.Version() {
		if snap, err = l.s.refresh(ctx, snap.Version()); err == nil && found.version != snap.Version() {
			found, err = l.renew(ctx, id, r)
		}
	}
	switch {
	case err != nil:
		return experiment.Grant{}, fmt.Errorf("renew a lease: %w", err)
	case !found.taken:
		return experiment.Grant{}, experiment.ErrConflict
	}
	g := experiment.Grant{Version: found.version, Holds: found.holds, Cursor: fmt.Sprintf("%s/%d/%s", found.system, r.No, found.seen)}
	if !r.End {
		if found.unmade {
			filters(l).wanted()
		}
		since := sinceOf(r.Cursor, found.system, earlier)
		if g.Whole = since == ""; g.Whole || r.Version != g.Version {
			g.Definitions = snap.Portable()
		}
		err = l.addPrints(ctx, &g, r.Holds, since)
	}
	g.Now = l.s.now().UTC()
	return g, err
}

func (l Leases) renew(ctx context.Context, id [16]byte, r experiment.Renewal) (renewed, error) {
	holds, length := []string{}, time.Duration(r.Seconds*float64(time.Second))
	for layer := range r.Holds {
		holds = append(holds, layer)
	}
	if r.End {
		holds, length = []string{}, 0
	}
	var found renewed
	err := l.s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		found = renewed{}
		var b pgx.Batch // in one round trip: a node that hangs holds no lock
		b.Queue(`SELECT set_config('jit', 'off', true)`)
		b.Queue(shareSQL)
		b.Queue(renewSQL, pgx.NamedArgs{"id": id, "name": r.Name, "no": r.No, "length": length, "holds": holds, "end": r.End}).QueryRow(func(row pgx.Row) error {
			return row.Scan(&found.taken, &found.version, &found.holds, &found.unmade, &found.earlier, &found.system, &found.seen)
		})
		b.Queue(voidLeasesSQL)
		return c.SendBatch(ctx, &b).Close()
	})
	if err != nil {
		return renewed{}, err
	}
	return found, nil
}

var cursorForm = regexp.MustCompile(`^(-?\d+)/(\d{1,18})/([\d:,]+)$`)

// sinceOf returns the transactions that a cursor has seen, or "" if they may be others than those
// with their numbers here: in another database, or in one restored from before that renewal.
func sinceOf(cursor, system string, earlier int64) string {
	parts := cursorForm.FindStringSubmatch(cursor)
	if parts == nil || parts[1] != system {
		return ""
	}
	if no, _ := strconv.ParseInt(parts[2], 10, 64); no > earlier { // it has the form
		return ""
	}
	return parts[3]
}

const (
	wholeFiltersSQL = `SELECT filter, stray, prints FROM lease_print WHERE filter = ANY ($1)`
	newPrintsSQL    = wholeFiltersSQL + ` AND xid >= pg_snapshot_xmin($2::text::pg_snapshot)::text::bigint AND xid < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
	AND (merged OR NOT pg_visible_in_snapshot(xid::text::xid8, $2::text::pg_snapshot))`

	printsSQL    = `SELECT string_agg(substring(uuid_send(unit_key) FOR 4), '') FROM `
	newPeopleSQL = printsSQL + `alias WHERE person = ANY (ARRAY(
	SELECT person FROM alias
	WHERE changed >= pg_snapshot_xmin($1::text::pg_snapshot)::text::bigint AND changed < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
		AND NOT pg_visible_in_snapshot(changed::text::xid8, $1::text::pg_snapshot)))`
)

// addPrints adds those that a process lacks which had some filters, as of the transactions since.
// It may add some that the next Grant has again.
func (l Leases) addPrints(ctx context.Context, g *experiment.Grant, had map[string]int64, since string) error {
	p := granting{Grant: g, since: since, layers: map[int64]string{}}
	for layer, id := range g.Holds {
		switch p.layers[id] = layer; {
		case layer == experiment.Catalogue:
		case g.Whole || had[layer] != id:
			p.whole = append(p.whole, id)
		default:
			p.known = append(p.known, id)
		}
	}
	err := l.s.db.Read(ctx, p.read)
	switch {
	case hasCode(err, pgerrcode.InvalidTextRepresentation):
		return &experiment.InvalidError{Field: "cursor", Reason: "is none that a node has given"}
	case err != nil:
		return fmt.Errorf("read filters: %w", err)
	case len(g.People) > maxPrints*experiment.PrintBytes:
		return &experiment.InvalidError{Field: "id", Reason: fmt.Sprintf("no lease is given, as more than %d ids were joined with others: ask the nodes", maxPrints)}
	}
	return nil
}

// granting reads the prints of a Grant.
type granting struct {
	*experiment.Grant

	since        string
	layers       map[int64]string // by filter
	whole, known []int64          // filters that the process has not, and has
}

// laterFiltersSQL leaves those to later grants that would make this one too large to arrive.
const laterFiltersSQL = `
SELECT ARRAY(SELECT filter FROM (
	SELECT filter, sum(sum(octet_length(prints))) OVER (ORDER BY filter ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before
	FROM lease_print WHERE filter = ANY ($1) GROUP BY filter
) sizes WHERE before > 4 << 20)`

func (p *granting) read(ctx context.Context, c *pgx.Conn) error {
	p.People, p.Strays, p.Members = nil, map[string][]byte{}, map[string][]byte{}
	if len(p.whole) > 1 {
		var later []int64
		if err := c.QueryRow(ctx, laterFiltersSQL, p.whole).Scan(&later); err != nil {
			return err
		}
		p.whole = slices.DeleteFunc(p.whole, func(id int64) bool { return slices.Contains(later, id) })
		maps.DeleteFunc(p.Holds, func(_ string, id int64) bool { return slices.Contains(later, id) })
	}
	var b pgx.Batch
	if p.Whole {
		b.Queue(printsSQL+`(SELECT unit_key FROM alias LIMIT $1) some_of`, maxPrints+1).QueryRow(p.people)
	}
	if p.Definitions != nil {
		b.Queue(printsSQL + `forced`).QueryRow(p.people)
		b.Queue(fedNamesSQL).QueryRow(func(r pgx.Row) error { return r.Scan(&p.Definitions.Fed) })
	}
	b.Queue(plannedOnceSQL)
	if len(p.whole) > 0 {
		b.Queue(wholeFiltersSQL, p.whole).Query(p.prints)
	}
	if !p.Whole {
		b.Queue(newPrintsSQL, p.known, p.since).Query(p.prints)
		b.Queue(newPeopleSQL, p.since).QueryRow(p.people)
	}
	return c.SendBatch(ctx, &b).Close()
}

func (p *granting) people(r pgx.Row) error {
	var some []byte
	err := r.Scan(&some)
	p.People = append(p.People, some...)
	return err
}

func (p *granting) prints(r pgx.Rows) error {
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
