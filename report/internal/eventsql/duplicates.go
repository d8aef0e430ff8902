package eventsql

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/rowid"
	"github.com/xpd-platform/xpd/report/content"
)

// An import skips the rows that repeat stored events. It cannot see an event that arrives later, a later merge of IDs, or a timestamp that differs
// by seconds. A trigger cannot see a purchase event that lacks the order ID, and xpd.track cannot see
// an event from the HTTP API. The check in this file finds the resulting pairs, whatever their order of arrival.

// hasRowsSQL looks for the rows of files and tables and for the events of xpd.track, among the events of the types $1 in a sample of
// pages, which is cheaper than a sample of units.
func hasRowsSQL() string {
	return `
SELECT EXISTS (
	SELECT FROM event ` + PageSampleSQL(500) + `
	WHERE type = ANY ($1) AND (is_from_sql OR ` + isStoredFileRowSQL + ` OR ` + ordertable.FromTableSQL + `)) AS found`
}

const (
	// isStoredFileRowSQL is isFileRowSQL for a row of the event table.
	isStoredFileRowSQL = `(created_at IS NULL AND NOT ` + ordertable.NotFromFileSQL + ` AND NOT ` + ordertable.FromTableSQL + `)`

	// exposureSampleSQL selects the keys of up to 1,000 units that were exposed in the run $1.
	exposureSampleSQL = `(SELECT unit_key FROM (SELECT unit_key, run_id FROM exposure ORDER BY unit_key, run_id LIMIT 100000) low WHERE run_id = $1 LIMIT 1000)`

	// fullExposureSampleSQL also finds the units of a small run among many other exposures, but can read the whole table.
	fullExposureSampleSQL = `(SELECT unit_key FROM exposure WHERE run_id = $1 ORDER BY unit_key LIMIT 1000)`

	// sampledEventsSQL selects the latest events of the types $2 between the times $3 and $4, for a sample of the units of the run $1. The
	// events have arrived by the time $5, and $6 is the clock skew.
	sampledEventsSQL = `
WITH unit_sample AS MATERIALIZED (
	SELECT DISTINCT coalesce(m.person, x.unit_key) AS person
	FROM ` + exposureSampleSQL + ` x
	LEFT JOIN LATERAL (SELECT person FROM alias WHERE unit_key = x.unit_key OFFSET 0) m ON true
), sample AS MATERIALIZED (
	SELECT person, ids, e.* FROM unit_sample
	CROSS JOIN LATERAL (SELECT ARRAY(SELECT unit_key FROM alias WHERE person = unit_sample.person UNION SELECT unit_sample.person) AS ids OFFSET 0) merged
	CROSS JOIN LATERAL unnest(ids) AS own (key)
	CROSS JOIN LATERAL (
		SELECT * FROM event WHERE unit_key = own.key AND occurred_at BETWEEN $3 AND $4 AND btrim(type, '()') = ANY ($2) AND received_at <= $5
			AND (valid_from > $4) IS NOT TRUE AND (isfinite(received_at) AND isfinite(created_at) AND isfinite(valid_from)) IS NOT FALSE
		ORDER BY occurred_at DESC LIMIT 100
	) e
)
SELECT (SELECT count(*) FROM unit_sample) AS units, person, unit_key, type, occurred_at, value, coalesce(items_total, 0) AS items_total,
	coalesce(discounts, 0) AS discounts, coalesce(currency::text, '') AS currency, coalesce(order_id, '') AS order_id,
	coalesce(properties ->> 'item', '') AS item, received_at, created_at, valid_from, ` + isStoredFileRowSQL + ` AS is_file_row, ` + ordertable.FromTableSQL + ` AS is_version,
	is_from_sql IS TRUE AS is_from_sql,
	id::text IN (SELECT properties ->> '` + rowid.RepeatsProperty + `' FROM sample WHERE properties ->> '` + rowid.RepeatsProperty + `' IS NOT NULL) AS has_skipped_row,
	(items_total > 0) IS TRUE AND order_id IS NOT NULL AND ` + ordertable.NotFromFileSQL + ` AND EXISTS (
		SELECT FROM event e
		WHERE e.order_id = sample.order_id AND ` + ordertable.IndexedSQL + ` AND e.type = 'purchase' AND e.unit_key <> ALL (ids) AND e.received_at <= $5
			AND (` + ordertable.FromTableSQL + ` OR ` + isStoredFileRowSQL + ` AND e.items_total > 0)
			AND e.occurred_at BETWEEN sample.occurred_at - $6::interval AND sample.occurred_at + $6::interval
			AND (SELECT type FROM unit WHERE key = e.unit_key) = (SELECT type FROM unit WHERE key = sample.unit_key)
		OFFSET 0) AS has_other_buyer
FROM sample
WHERE type = ANY ($2) AND (order_id IS NULL OR coalesce(sender, 1) = 1)
ORDER BY occurred_at, id`
)

type sampledEvent struct {
	Units                           int64
	Person, UnitKey                 [16]byte
	Type, Currency, OrderID, Item   string
	OccurredAt, ReceivedAt          time.Time
	CreatedAt, ValidFrom            *time.Time
	Value                           *float64
	ItemsTotal, Discounts           int64
	IsFileRow, IsVersion, IsFromSQL bool
	HasSkippedRow, HasOtherBuyer    bool
}

// FindSuspectedDuplicates returns the event types of e's metrics whose imported events since a time seem to repeat other events.
func (s Scope) FindSuspectedDuplicates(ctx context.Context, e experiment.Experiment, since time.Time) (found []content.SuspectedDuplicates, err error) {
	types := listEventTypes(e)
	imported, err := collect[struct{ Found bool }](ctx, s.postgresQuery(types), "look for imported events", hasRowsSQL())
	if err != nil || !imported[0].Found {
		return nil, err
	}
	arrivedBy := any("infinity")
	if s.asOf != nil {
		arrivedBy = *s.asOf
	}
	sql := s.withSample(sampledEventsSQL)
	if hasFew, err := HasFewExposures(ctx, s.Tx); err != nil {
		return nil, fmt.Errorf("read the size of the table of exposures: %w", err)
	} else if hasFew {
		sql = strings.Replace(sql, exposureSampleSQL, fullExposureSampleSQL, 1)
	}
	q := s.postgresQuery(s.Run, types, since.Add(-s.tolerance), s.Horizon, arrivedBy, experiment.ClockSkew)
	events, err := collect[sampledEvent](ctx, q, "compare imported events with other events", sql)
	byType := map[string]map[[16]byte][]*sampledEvent{}
	for i := range events {
		event := &events[i]
		if byType[event.Type] == nil {
			byType[event.Type] = map[[16]byte][]*sampledEvent{}
		}
		byType[event.Type][event.Person] = append(byType[event.Type][event.Person], event)
	}
	for _, eventType := range slices.Sorted(maps.Keys(byType)) {
		var c duplicateCounts
		for _, ofUser := range byType[eventType] {
			c.addUser(ofUser)
		}
		if c.Events = c.countSuspects(); c.SuspectedDuplicates != (content.SuspectedDuplicates{}) {
			c.Event, c.Units = eventType, events[0].Units
			found = append(found, c.SuspectedDuplicates)
		}
	}
	return found, err
}
