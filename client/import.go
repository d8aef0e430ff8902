package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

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
	result, err := fetch[ImportResult](ctx, c, call{method: http.MethodPost, path: "/v1/import/events", in: batch, slow: true})
	return result, explainUnknownChangeTime(err)
}

// changedAtField names ImportedEvent.ChangedAt in a batch, and in the query of a part.
const changedAtField = "changed_at"

// explainUnknownChangeTime adds advice to the error of a node that does not know ImportedEvent.ChangedAt.
func explainUnknownChangeTime(err error) error {
	p, ok := errors.AsType[*Problem](err)
	if ok && (p.Type == ProblemUnknownField || p.Type == ProblemUnknownParameter) && strings.HasSuffix(p.Field, changedAtField) {
		return fmt.Errorf("the node's release of xpd cannot store an order's time of change: upgrade all nodes, and then repeat the import (%w)", err)
	}
	return err
}
