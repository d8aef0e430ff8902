package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/internal/lostwrites/wire"
)

type (
	// WriteRecovery describes the writes that one node has saved after a forced failover or the promotion of a site.
	WriteRecovery = wire.Recovery
	// LostWritePage has some of the rows that a recovery has left out.
	LostWritePage = wire.LostWritePage
)

// WriteRecoveries returns the recoveries of lost writes, the oldest first.
func (c *Client) WriteRecoveries(ctx context.Context) ([]WriteRecovery, error) {
	list, err := fetch[wire.RecoveryList](ctx, c, call{method: http.MethodGet, path: "/v1/lost-writes"})
	return list.Recoveries, err
}

// LostWrites returns a page of the rows that a recovery has left out. from is 0, or the field Next of the previous page.
func (c *Client) LostWrites(ctx context.Context, recovery string, from int64) (LostWritePage, error) {
	return fetch[LostWritePage](ctx, c, call{method: http.MethodGet, path: fmt.Sprintf("/v1/lost-writes/%s?from=%d", url.PathEscape(recovery), from)})
}
