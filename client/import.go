package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/experiment/wire"
)

// ImportedAssignment is one row of an AssignmentImport.
type ImportedAssignment = wire.ImportAssignment

// AssignmentImport is a batch of assignments for the current run of an experiment.
type AssignmentImport = wire.ImportAssignmentsRequest

// ImportedEvent is one row of an EventImport.
type ImportedEvent = wire.ImportEvent

// EventImport is a batch of events of units that have the same type.
type EventImport = wire.ImportEventsRequest

// ImportResult counts each row of a batch as inserted, present (already stored) or rejected.
type ImportResult = wire.ImportResponse

// RejectedImport gives the reason why a row was not stored.
type RejectedImport = wire.ImportRejection

// The limits of one batch: the number of rows, and the size of its JSON encoding in bytes.
const (
	MaxImportRows  = wire.MaxImportRows
	MaxImportBytes = wire.MaxImportBytes
)

// ImportAssignments durably stores the valid rows of a batch and reports the rejected rows. It is safe to send a batch
// again.
func (c *Client) ImportAssignments(ctx context.Context, batch AssignmentImport) (ImportResult, error) {
	return fetch[ImportResult](ctx, c, call{method: http.MethodPost, path: "/v1/import/assignments", in: batch, slow: true})
}

// ImportEvents durably stores the valid rows of a batch and reports the rejected rows. It is safe to send a batch
// again.
func (c *Client) ImportEvents(ctx context.Context, batch EventImport) (ImportResult, error) {
	return fetch[ImportResult](ctx, c, call{method: http.MethodPost, path: "/v1/import/events", in: batch, slow: true})
}
