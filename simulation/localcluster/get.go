package localcluster

import (
	"context"
	"io"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Get sends a GET request to one node and returns the response's status and body. If the request fails or takes more
// than a second, Get returns status 0 and the error text.
func (c *Cluster) Get(ctx context.Context, id pgcluster.NodeID, path string) (status int, text string) {
	n, err := c.node(id)
	if err != nil {
		return 0, err.Error()
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	resp, err := c.get(ctx, n.member, path)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(body)
}
