// Package clickhouse implements the ClickHouse sink, and a client for querying it. The sink has these tables and views:
//
//	events_versions, …   every record as received; duplicates remain until parts are merged
//	events, …            views of the current rows
//	places               the offset of each batch, and whether the backfill was complete at that offset (whole)
//	place                a view of the latest offset
//	erasures             the offset up to which the rows of erased users were removed
//
// The package uses the HTTP interface, and only SQL that both ClickHouse 18.16 and current releases accept: no
// DateTime64, no JSON functions, and only one ALL join per query. Rows are inserted as RowBinary, because ClickHouse
// does not parse every float exactly from text.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package clickhouse
