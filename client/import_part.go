package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// MaxPartRows and MaxPartBytes limit the size of one part of a bulk import.
const (
	MaxPartRows  = wire.MaxPartRows
	MaxPartBytes = wire.MaxPartBytes
)

// ImportPart identifies one part of a bulk import. The service stores the parts in the order of their numbers. A part may be
// sent while the previous part is in flight: the service refuses a part that arrives too early, and the client retries it.
// Sending the latest or the previous part again with the same rows returns the original result.
type ImportPart struct {
	Import string // a UUID that identifies the import
	No     int    // the part's number, starting at 1
	Last   bool   // marks the final part, after which all nodes see the rows

	// IDs says whether the events' IDs were derived from an ID column or from the rows' content. Package csvimport sets IDs.
	// Rows with derived IDs can correct the total or the buyer of an order that an earlier file loaded.
	IDs experiment.IDOrigin
}

// newCall returns the request that sends this part. The resource is "assignments" or "events", and lines holds the rows as
// tab-separated values. newCall adds the part's parameters to query.
func (p ImportPart) newCall(resource string, query url.Values, lines []byte) call {
	query.Set("import", p.Import)
	query.Set("part", strconv.Itoa(p.No))
	query.Set("last", strconv.FormatBool(p.Last))
	return call{method: http.MethodPost, path: "/v1/import/" + resource + "/part?" + query.Encode(), lines: lines, eventIDs: string(p.IDs), slow: true}
}

// LoadAssignments is like ImportAssignments, but sends one part of a bulk import and is several times faster. Strings
// must not contain control characters. A server that is too old for bulk imports responds with a *Problem of status
// 404.
func (c *Client) LoadAssignments(ctx context.Context, part ImportPart, batch AssignmentImport) (ImportResult, error) {
	lines := make([]byte, 0, 64*len(batch.Rows)+1)
	for _, r := range batch.Rows {
		lines = append(append(lines, r.Unit...), '\t')
		lines = append(append(lines, r.Treatment...), '\t')
		lines = append(appendMicro(lines, r.AssignedAt), '\n')
	}
	query := url.Values{"experiment": {batch.Experiment}, "unit_type": {batch.UnitType}, "exposed": {strconv.FormatBool(batch.Exposed)}}
	return fetch[ImportResult](ctx, c, part.newCall("assignments", query, lines))
}

// LoadEvents is like ImportEvents, but sends one part of a bulk import. See LoadAssignments.
func (c *Client) LoadEvents(ctx context.Context, part ImportPart, batch EventImport) (ImportResult, error) {
	lines, query := make([]byte, 0, 128*len(batch.Rows)+1), url.Values{"unit_type": {batch.UnitType}}
	for _, r := range batch.Rows {
		lines = append(append(lines, r.Unit...), '\t')
		lines = append(append(lines, r.ID...), '\t')
		lines = append(append(lines, r.Type...), '\t')
		lines = append(appendMicro(lines, r.OccurredAt), '\t')
		if r.Value != nil {
			lines = strconv.AppendFloat(lines, *r.Value, 'g', -1, 64)
		}
		lines = append(lines, '\t')
		lines = append(appendInt(lines, r.ItemsTotal), '\t')
		lines = append(appendInt(lines, r.Discounts), '\t')
		lines = append(append(lines, r.Currency...), '\t')
		lines = append(lines, r.OrderID...)
		if len(r.Properties) > 0 { // older servers do not accept a tenth column
			text, err := json.Marshal(r.Properties)
			if err != nil {
				return ImportResult{}, fmt.Errorf("encode the properties of event %s: %w", r.ID, err)
			}
			lines = append(append(lines, '\t'), text...)
		}
		if !r.ChangedAt.IsZero() {
			if len(r.Properties) == 0 {
				lines = append(lines, '\t')
			}
			lines = appendMicro(append(lines, '\t'), r.ChangedAt)
			if len(r.ClearedProperties) > 0 {
				names, _ := json.Marshal(r.ClearedProperties) // Strings can always be encoded.
				lines = append(append(lines, '\t'), names...)
			}
			query.Set(changedAtField, "true") // Older servers refuse the whole part, instead of each of these rows.
		}
		lines = append(lines, '\n')
	}
	result, err := fetch[ImportResult](ctx, c, part.newCall("events", query, lines))
	return result, explainUnknownChangeTime(err)
}

// appendMicro appends t in Unix microseconds, or nothing if t is zero.
func appendMicro(b []byte, t time.Time) []byte {
	if t.IsZero() {
		return b
	}
	return strconv.AppendInt(b, t.UnixMicro(), 10)
}

// appendInt appends *v in decimal, or nothing if v is nil.
func appendInt(b []byte, v *int64) []byte {
	if v == nil {
		return b
	}
	return strconv.AppendInt(b, *v, 10)
}
