// Package clickhouse implements the ClickHouse sink, and a client for querying it. The sink has these tables and views:
//
//	events_versions, …   every record as received; duplicates remain until parts are merged
//	events, …            views of the current rows
//	places               the offset of each batch, and whether the backfill was complete at that offset (whole)
//	place                a view of the latest offset
//	erasures             the offset up to which the rows of erased users were removed
//
// In a sharded cluster, events_versions, … and places are Distributed tables over events_versions_local, … and places_local.
// Rows are inserted through the first server, and sharded by unit key. Schema changes, offsets and erasures go to each
// server directly, because ON CLUSTER would require ClickHouse Keeper. No query relies on the placement of rows: erasing
// a user gives the user's events a new unit key, so the versions of one event can be on different shards.
//
// The package uses the HTTP interface, and only SQL that both ClickHouse 18.16 and current releases accept: no
// DateTime64, no JSON functions, and only one ALL join per query. Rows are inserted as RowBinary, because ClickHouse
// does not parse every float exactly from text.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package clickhouse
