package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Notifications inspects and tests the notifications of the first node that responds.
type Notifications struct{ client *Client }

// Notifications returns the methods for notifications.
func (c *Client) Notifications() Notifications { return Notifications{c} }

// Status returns the node's receivers and the notifications that the cluster has sent.
func (n Notifications) Status(ctx context.Context) (notify.Status, error) {
	return fetch[notify.Status](ctx, n.client, call{method: http.MethodGet, path: "/v1/notify"})
}

// Test sends a test message to one receiver, or to all receivers if receiver is empty. It returns a result for each receiver.
func (n Notifications) Test(ctx context.Context, receiver string) ([]notify.Tried, error) {
	in := notify.TestRequest{Receiver: receiver}
	out, err := fetch[notify.TestResponse](ctx, n.client, call{method: http.MethodPost, path: "/v1/notify/test", in: in, slow: true})
	return out.Tried, err
}

// NotifyStatus returns the notification status of the node id. The result omits the record of sent notifications if
// that record has the given digest, because the caller then already has the record.
func (c *NodeClient) NotifyStatus(ctx context.Context, id pgcluster.NodeID, digest string) (s notify.Status, err error) {
	respBody, err := c.send(ctx, id, http.MethodGet, "/v1/notify?digest="+url.QueryEscape(digest), nil)
	if err == nil {
		err = json.Unmarshal(respBody, &s)
	}
	return s, err
}
