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
)

// ExportedAssignment is an assignment with the unit that it is about, which is empty once that
// was deleted.
type ExportedAssignment struct {
	UnitType   string     `json:"unit_type"`
	Unit       string     `json:"unit"`
	Experiment string     `json:"experiment"`
	Run        int        `json:"run"`
	Treatment  string     `json:"treatment"`
	Version    int64      `json:"version"`
	AssignedAt time.Time  `json:"assigned_at"`
	ExposedAt  *time.Time `json:"exposed_at"` // nil until confirmed
}

// ExportAssignments returns all assignments of an experiment, of every run. It keeps them in
// memory: for millions, read GET /v1/export/assignments line by line.
func ExportAssignments(ctx context.Context, c *Client, experimentKey string) ([]ExportedAssignment, error) {
	rows, err := export[ExportedAssignment](ctx, c, "/v1/export/assignments?experiment="+url.QueryEscape(experimentKey))
	if err != nil {
		return nil, fmt.Errorf("export assignments of %q: %w", experimentKey, err)
	}
	return rows, nil
}

// ExportEventIDs returns the IDs of all events that occurred from a time on, to compare with what
// was sent. Like ExportAssignments it keeps them in memory.
func ExportEventIDs(ctx context.Context, c *Client, from time.Time) (map[string]bool, error) {
	rows, err := export[struct {
		ID string `json:"id"`
	}](ctx, c, "/v1/export/events?from="+from.UTC().Format(time.RFC3339))
	if err != nil {
		return nil, fmt.Errorf("export events: %w", err)
	}
	ids := make(map[string]bool, len(rows))
	for _, row := range rows {
		ids[row.ID] = true
	}
	return ids, nil
}

func export[T any](ctx context.Context, c *Client, path string) ([]T, error) {
	c.calls.Add(1)
	text, err := c.tryBriefly(ctx, call{method: http.MethodGet, path: path, slow: true}, nil)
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
