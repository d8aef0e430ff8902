package client

import (
	"context"
	"io"
	"math"
	"net/http"
	"net/url"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Upgrades manages major upgrades of PostgreSQL. Its methods need the role dba. Each change returns immediately, and
// has finished when Status no longer reports that the upgrade is busy.
type Upgrades struct{ c *Client }

// Upgrades returns the API for major upgrades of PostgreSQL.
func (c *Client) Upgrades() Upgrades { return Upgrades{c} }

const upgradePath = "/v1/cluster/upgrade"

// Status returns the status of the latest upgrade.
func (u Upgrades) Status(ctx context.Context) (failover.UpgradeStatus, error) {
	return fetch[failover.UpgradeStatus](ctx, u.c, call{method: http.MethodGet, path: upgradePath})
}

// sendChange sends a change to the route upgradePath+path, and returns the resulting status. See Client.sendChange.
func (u Upgrades) sendChange(ctx context.Context, method, path string, in any) (failover.UpgradeStatus, error) {
	var out failover.UpgradeStatus
	err := u.c.sendChange(ctx, "upgrade", method, upgradePath+path, in, &out)
	return out, err
}

// ceilSeconds rounds d up to whole seconds, within the range of int32.
func ceilSeconds(d time.Duration) int32 {
	return int32(min(max(math.Ceil(d.Seconds()), math.MinInt32), math.MaxInt32))
}

// Begin starts an upgrade to the given major version. The upgrade is aborted if writes have been blocked for maxPause
// before the point of no return. A maxPause of zero means [failover.UsualMaxPause].
func (u Upgrades) Begin(ctx context.Context, major int, maxPause time.Duration, reason string) (failover.UpgradeStatus, error) {
	return u.sendChange(ctx, http.MethodPost, "", wire.UpgradeRequest{To: major, MaxPause: ceilSeconds(maxPause), Reason: reason})
}

// Finish completes an upgrade by deleting the old version's data. A rollback is impossible afterwards.
func (u Upgrades) Finish(ctx context.Context, reason string) (failover.UpgradeStatus, error) {
	return u.sendChange(ctx, http.MethodPost, "/finish", wire.ReasonRequest{Reason: reason})
}

// Undo rolls back to the old version and keeps all writes since the upgrade. If the rollback is not possible, the stage
// returns to "upgraded" and the status gives the reason. maxPause limits how long writes are blocked, as in Begin.
func (u Upgrades) Undo(ctx context.Context, maxPause time.Duration, reason string) (failover.UpgradeStatus, error) {
	return u.sendChange(ctx, http.MethodPost, "/undo", wire.UndoRequest{MaxPause: ceilSeconds(maxPause), Reason: reason})
}

// Cancel aborts an upgrade or a rollback before its point of no return.
func (u Upgrades) Cancel(ctx context.Context, reason string) (failover.UpgradeStatus, error) {
	return u.sendChange(ctx, http.MethodDelete, "", wire.ReasonRequest{Reason: reason})
}

// UpgradePeer connects in and out to a stream that the node id serves to other nodes during an upgrade. stream selects the new
// version's catalogs, or a connection to the old version's server for a rollback. UpgradePeer returns when either side closes it.
func (c *NodeClient) UpgradePeer(ctx context.Context, id pgcluster.NodeID, stream string, in io.Reader, out io.Writer) error {
	return c.tunnel(ctx, id, "/v1/node/upgrade?"+url.Values{"what": {stream}}.Encode(), in, out)
}
