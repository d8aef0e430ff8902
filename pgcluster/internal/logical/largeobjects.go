package logical

import "context"

// Logical replication does not transfer large objects, so the stream detects changes to them on the source server (From).

// largeObjectListSQL evaluates to a fingerprint that changes when a large object is created or removed, or gets other privileges.
const largeObjectListSQL = `(SELECT concat_ws(' ', '', count(*), sum(xmin::text::bigint)) FROM pg_largeobject_metadata)`

// largeObjectsAtStartSQL is the fingerprint that Publish stores initially. It does not read the contents, because clients wait for
// Publish. Earlier releases stored a checksum of the contents in place of the 0, and expect 0 without large objects.
const largeObjectsAtStartSQL = `'0' || ` + largeObjectListSQL

const (
	// largeObjectStateSQL returns whether the fingerprint has changed, and the range of transaction IDs since Publish.
	// @@ stands for the stream's bookkeeping schema.
	largeObjectStateSQL = `
SELECT large_objects NOT LIKE '%' || ` + largeObjectListSQL + `, since::text::bigint, pg_snapshot_xmax(pg_current_snapshot())::text::bigint FROM @@.origin`

	// pagesWrittenSQL returns a checksum of the large object pages whose xmin is in the range [$1, $2) of 64-bit
	// transaction IDs. The checksum is 0 without such pages.
	pagesWrittenSQL = `
SELECT (count(*) + coalesce(sum(xmin::text::bigint), 0))::text FROM pg_largeobject
WHERE (xmin::text::bigint - $1::bigint) & 4294967295 < $2::bigint - $1`
)

// largeObjectsChanged reports whether a large object on From has changed since Publish.
func (p pair) largeObjectsChanged(ctx context.Context) (bool, error) {
	var listChanged bool
	var since, next int64
	if err := p.from.QueryRow(ctx, p.sql(largeObjectStateSQL)).Scan(&listChanged, &since, &next); err != nil || listChanged {
		return listChanged, err
	}
	written, err := queryValue[string](ctx, p.from, pagesWrittenSQL, since, next)
	if err != nil || written == "0" {
		return false, err
	}
	// After a wraparound, the xmin of an old page can be in the range too. The target server has the same old pages.
	old, err := queryValue[string](ctx, p.to, pagesWrittenSQL, since, next)
	return written != old, err
}
