package leases

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// renewSQL stores a renewal. A lease holds the layers that its SDK reports plus the layers that it is granted. The same
// renewal can run twice, and the SDK may receive either response, so the second run only adds layers. The statement
// writes, so its commit waits until the standbys have the rows that it has read. A layer is granted only if no change has
// recalled it and its filter is built. The filter lists fingerprints of the units that the SDK cannot evaluate locally.
// In the SQL, "free" lists the layers with a current filter, plus experiment.Catalogue, the pseudo-layer for the list of experiments.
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

// renewalResult is the result of renewSQL.
type renewalResult struct {
	accepted      bool             // no later renewal was stored first
	version       int64            // the current version of the definitions
	holds         map[string]int64 // the filter ID of each granted layer
	filterMissing bool             // a layer needs a new filter: it has no current filter, and is neither recalled nor too large

	previousNo           int64  // the number of the previous renewal, or 0 for a new lease
	systemID, txSnapshot string // the database's system identifier and the transaction snapshot, for the cursor that the SDK sends back
}

// Renew stores a valid renewal of the lease with the given ID, and returns the grant. It returns experiment.ErrConflict
// if a later renewal is already stored.
func (m *Manager) Renew(ctx context.Context, id [16]byte, r experiment.Renewal) (experiment.Grant, error) {
	snap, err := m.store.Definitions(ctx)
	if err != nil {
		return experiment.Grant{}, err
	}
	found, err := m.storeRenewal(ctx, id, r)
	previousNo := found.previousNo
	for err == nil && found.accepted && found.version != snap.Version() {
		if snap, err = m.store.Refresh(ctx, snap.Version()); err == nil && found.version != snap.Version() {
			found, err = m.storeRenewal(ctx, id, r)
		}
	}
	switch {
	case err != nil:
		return experiment.Grant{}, fmt.Errorf("renew an SDK lease: %w", err)
	case !found.accepted:
		return experiment.Grant{}, experiment.ErrConflict
	}
	m.store.FlagUsage.Mark(r.EvaluatedFlags, snap.HasFeatureFlag, m.now())
	g := experiment.Grant{Version: found.version, Holds: found.holds, Cursor: fmt.Sprintf("%s/%d/%s", found.systemID, r.No, found.txSnapshot)}
	if !r.End {
		if found.filterMissing {
			m.requestFilters()
		}
		since := parseCursor(r.Cursor, found.systemID, previousNo)
		// Without a usable cursor, the SDK gets a full grant (Whole), with all fingerprints and the definitions.
		if g.Whole = since == ""; g.Whole || r.Version != g.Version {
			g.Definitions = snap.Portable()
		}
		snap.RestrictGrant(&g, r.Form)
		err = m.addFingerprints(ctx, &g, r.Holds, snap.ListsFor(r.Form), since)
	}
	g.Now = m.now().UTC()
	return g, err
}

// storeRenewal runs renewSQL under the shared definitions lock, and also releases the layers of expired leases.
func (m *Manager) storeRenewal(ctx context.Context, id [16]byte, r experiment.Renewal) (renewalResult, error) {
	holds, length := []string{}, time.Duration(r.Seconds*float64(time.Second))
	for layer := range r.Holds {
		holds = append(holds, layer)
	}
	if r.End {
		holds, length = []string{}, 0
	}
	var found renewalResult
	err := m.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		found = renewalResult{}
		var b pgx.Batch // one round trip, so that a node that hangs holds no lock
		b.Queue(`SELECT set_config('jit', 'off', true)`)
		b.Queue(tables.ShareDefinitionsSQL)
		b.Queue(renewSQL, pgx.NamedArgs{"id": id, "name": r.Name, "no": r.No, "length": length, "holds": holds, "end": r.End}).QueryRow(func(row pgx.Row) error {
			return row.Scan(&found.accepted, &found.version, &found.holds, &found.filterMissing, &found.previousNo, &found.systemID, &found.txSnapshot)
		})
		b.Queue(clearExpiredSQL)
		return c.SendBatch(ctx, &b).Close()
	})
	if err != nil {
		return renewalResult{}, err
	}
	return found, nil
}
