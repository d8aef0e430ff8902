package leases

import (
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

const (
	// hashesSQL concatenates the sorted hashes of the column unit_key. A uuid sorts like its bytes.
	hashesSQL = `coalesce(string_agg(substring(uuid_send(unit_key) FOR 8), '' ORDER BY unit_key), '')`

	// fullListsSQL returns the lists $1, with the IDs that are merged with listed IDs. It omits a list that an edit has replaced,
	// because the rows of that list may be gone.
	fullListsSQL = `
SELECT s.key, (SELECT ` + hashesSQL + ` FROM (
	SELECT unit_key FROM segment_unit WHERE list = s.list
	UNION
	SELECT o.unit_key FROM segment_unit u JOIN alias m USING (unit_key) JOIN alias o USING (person) WHERE u.list = s.list) ids)
FROM segment s WHERE s.list = ANY ($1::int4[])`

	// newListHashesSQL is fullListsSQL for only the merged identities that have changed since the transaction snapshot $2. Any other
	// change of a list changes the version of the definitions.
	newListHashesSQL = `
WITH merged AS MATERIALIZED (
	SELECT unit_key, person FROM alias WHERE person = ANY (ARRAY(
		SELECT person FROM alias
		WHERE changed >= pg_snapshot_xmin($2::text::pg_snapshot)::text::bigint AND changed < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
			AND NOT pg_visible_in_snapshot(changed::text::xid8, $2::text::pg_snapshot))))
SELECT s.key, (SELECT ` + hashesSQL + ` FROM merged WHERE person IN (
	SELECT m.person FROM merged m CROSS JOIN LATERAL (SELECT FROM segment_unit WHERE list = s.list AND unit_key = m.unit_key OFFSET 0) listed))
FROM segment s WHERE s.list = ANY ($1::int4[])`
)

// QueueLists queues a query that sets *out to the hashes of the ID lists. If since is a transaction snapshot instead of "", the
// query returns only the hashes that merges may have added since then.
func QueueLists(b *pgx.Batch, lists []int32, since string, out *experiment.ListHashes) {
	if len(lists) == 0 {
		return
	}
	sql, args := fullListsSQL, []any{lists}
	if since != "" {
		sql, args = newListHashesSQL, append(args, since)
	}
	b.Queue(sql, args...).Query(func(r pgx.Rows) error {
		var segment string
		var hashes []byte
		*out = experiment.ListHashes{}
		_, err := pgx.ForEachRow(r, []any{&segment, &hashes}, func() error {
			(*out)[segment] = append([]byte{}, hashes...)
			return nil
		})
		return err
	})
}
