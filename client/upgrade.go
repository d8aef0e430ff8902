package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Upgrades takes a cluster to another major version of PostgreSQL. It needs the role dba. Each change
// returns at once; it has ended when Status is not busy any more.
type Upgrades struct{ c *Client }

// UpgradesOf returns those of c's cluster.
func UpgradesOf(c *Client) Upgrades { return Upgrades{c} }

const upgradePath = "/v1/cluster/upgrade"

// Status returns where the last one stands.
func (u Upgrades) Status(ctx context.Context) (failover.UpgradeStatus, error) {
	return fetch[failover.UpgradeStatus](ctx, u.c, call{method: http.MethodGet, path: upgradePath})
}

func (u Upgrades) change(ctx context.Context, method, path string, in map[string]any) (failover.UpgradeStatus, error) {
	var out failover.UpgradeStatus
	err := u.c.change(ctx, "upgrade", method, upgradePath+path, in, &out)
	return out, err
}

func wholeSeconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }

// Begin starts one. It is given up if writes have waited for maxPause before its point of no
// return; 0 is [failover.UsualMaxPause].
func (u Upgrades) Begin(ctx context.Context, major int, maxPause time.Duration, reason string) (failover.UpgradeStatus, error) {
	return u.change(ctx, http.MethodPost, "", map[string]any{"to": major, "max_pause_seconds": wholeSeconds(maxPause), "reason": reason})
}

// Finish deletes the old version's data.
func (u Upgrades) Finish(ctx context.Context, reason string) (failover.UpgradeStatus, error) {
	return u.change(ctx, http.MethodPost, "/finish", map[string]any{"reason": reason})
}

// Undo goes back to the old version with all that was written since. If that cannot be, the stage
// returns to upgraded, with a reason.
func (u Upgrades) Undo(ctx context.Context, maxPause time.Duration, reason string) (failover.UpgradeStatus, error) {
	return u.change(ctx, http.MethodPost, "/undo", map[string]any{"max_pause_seconds": wholeSeconds(maxPause), "reason": reason})
}

// Cancel gives up an upgrade or an undoing before its point of no return.
func (u Upgrades) Cancel(ctx context.Context, reason string) (failover.UpgradeStatus, error) {
	return u.change(ctx, http.MethodDelete, "", map[string]any{"reason": reason})
}

// UpgradePeer joins in and out with what a node has for others during an upgrade, until either side ends.
func (c *NodeClient) UpgradePeer(ctx context.Context, id pgcluster.NodeID, what string, in io.Reader, out io.Writer) error {
	return c.join(ctx, id, "/v1/node/upgrade?"+url.Values{"what": {what}}.Encode(), in, out)
}
