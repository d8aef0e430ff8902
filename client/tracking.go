package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/internal/tracking/wire"
)

type (
	// TrackedDatabase is the state of a database in which applications record events with the SQL function xpd.track.
	TrackedDatabase = wire.TrackedDatabase
	// TrackingRejection counts the rows of a database that were rejected for the same reason.
	TrackingRejection = wire.TrackingRejection
)

// TrackedDatabases returns the databases that have SQL tracking, sorted by name.
func (c *Client) TrackedDatabases(ctx context.Context) ([]TrackedDatabase, error) {
	status, err := fetch[wire.TrackingStatus](ctx, c, call{method: http.MethodGet, path: "/v1/tracking", slow: true})
	return status.Databases, err
}
