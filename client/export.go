package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/xpd-platform/xpd/experiment/wire"
)

// ExportedAssignment is one row of an export of assignments.
type ExportedAssignment = wire.ExportedAssignment

// Exports downloads stored data.
type Exports struct{ c *Client }

// Exports returns the accessor that downloads stored data.
func (c *Client) Exports() Exports { return Exports{c} }

// Assignments returns the assignments of all runs of an experiment. It holds all rows in memory. For millions of rows,
// read GET /v1/export/assignments line by line instead.
func (e Exports) Assignments(ctx context.Context, experimentKey string) ([]ExportedAssignment, error) {
	rows, err := fetchJSONLines[ExportedAssignment](ctx, e.c, "/v1/export/assignments?experiment="+url.QueryEscape(experimentKey))
	if err != nil {
		return nil, fmt.Errorf("export assignments of %q: %w", experimentKey, err)
	}
	return rows, nil
}

// EventIDs returns the set of the IDs of all events that occurred at or after from. It holds all IDs in memory.
func (e Exports) EventIDs(ctx context.Context, from time.Time) (map[string]bool, error) {
	rows, err := fetchJSONLines[struct {
		ID string `json:"id"`
	}](ctx, e.c, "/v1/export/events?from="+from.UTC().Format(time.RFC3339))
	if err != nil {
		return nil, fmt.Errorf("export events: %w", err)
	}
	ids := make(map[string]bool, len(rows))
	for _, row := range rows {
		ids[row.ID] = true
	}
	return ids, nil
}

// fetchJSONLines downloads a response that has one JSON value per line, and decodes each line as a T.
func fetchJSONLines[T any](ctx context.Context, c *Client, path string) ([]T, error) {
	c.calls.Add(1)
	text, err := c.tryWithBreaker(ctx, call{method: http.MethodGet, path: path, slow: true}, nil)
	if err != nil {
		return nil, err
	}
	var out []T
	for dec := json.NewDecoder(bytes.NewReader(text)); ; {
		var row T
		err := dec.Decode(&row)
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			return nil, err
		}
		out = append(out, row)
	}
}
