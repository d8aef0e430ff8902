// Package httpapi serves the status of a node's notifications, and sends test messages. No route changes
// the receivers, which each host's configuration defines.
//
// Its names are for xpd's own use and may change: see docs/reference/compatibility.md.
package httpapi

import (
	"context"
	_ "embed" // for the OpenAPI document
	"log/slog"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/notify"
)

//go:embed openapi.gen.json
var openAPI []byte

// Courier delivers this node's notifications.
type Courier interface {
	// Status omits the ledger of sent notifications if digest shows that the caller has the same ledger.
	Status(digest string) notify.Status
	Test(ctx context.Context, receiver string) []notify.Tried
}

const maxBody = 4 << 10

// Table returns the routes of notifications.
func Table(c Courier, guard *access.Guard, logger *slog.Logger) route.Table {
	return route.Table{
		OpenAPI: openAPI, Guard: guard, Logger: logger, MaxBody: maxBody,
		Routes: []route.Route{{
			Pattern: "GET /v1/notify", ID: "getNotify", Summary: "Show this node's receivers and the notifications that the cluster has sent",
			Access: route.Roles(access.RoleDBA, access.RoleNode),
			Params: []route.Param{route.Query[string]("digest", "The digest of the caller's notification ledger. The response omits a ledger with this digest.")},
			Handler: route.NoBody(func(r *route.Request) (notify.Status, error) {
				return c.Status(r.URL.Query().Get("digest")), nil
			}),
		}, {
			Pattern: "POST /v1/notify/test", ID: "testNotify", Summary: "Send a test message from this node to its receivers",
			Access: route.Roles(access.RoleDBA), OptionalBody: true, Returns: "The outcome for each receiver. Each attempt takes up to 10 seconds.",
			Handler: route.JSON(func(r *route.Request, in notify.TestRequest) (notify.TestResponse, error) {
				return notify.TestResponse{Tried: c.Test(r.Context(), in.Receiver)}, nil
			}),
		}},
	}
}
