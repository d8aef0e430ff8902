package endpoints

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// When the standby port changes its target, only new sessions move. The existing sessions continue on their standby for
// as long as that standby is usable.

// serverID identifies a server connection of PgBouncer.
type serverID struct{ localPort, remotePID string }

func identifyServer(server consoleRow) serverID {
	return serverID{server["local_port"], server["remote_pid"]}
}

// recordSessionsLeftOn remembers the sessions on the previous standby, which PgBouncer has marked for closing.
func (p *port) recordSessionsLeftOn(ctx context.Context, previous target) error {
	if p.kind != pgcluster.EndpointStandby || previous.equal(p.target) {
		return nil
	}
	servers, err := p.pgbouncer.runCommands(ctx, "SHOW SERVERS")
	left := map[serverID]pgcluster.NodeID{}
	for _, server := range servers {
		if id := identifyServer(server); server.number("close_needed") == 1 {
			left[id] = cmp.Or(p.leftBehind[id], previous.member.ID)
		}
	}
	p.leftBehind = left
	return err
}

// hasStrandedSessions reports whether the standby port may have sessions on a standby that is no longer usable.
func (p *port) hasStrandedSessions(ctx context.Context, r route) (bool, error) {
	if p.kind != pgcluster.EndpointStandby || p.pgbouncer == nil {
		return false, nil
	}
	isUnusable := func(id pgcluster.NodeID) bool { return id != "" && !slices.Contains(r.usable, id) }
	if isUnusable(p.target.member.ID) {
		return true, nil
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(p.leftBehind)), isUnusable) {
		return false, nil
	}
	servers, err := p.pgbouncer.runCommands(ctx, "SHOW SERVERS")
	stranded := slices.ContainsFunc(servers, func(server consoleRow) bool { return isUnusable(p.leftBehind[identifyServer(server)]) })
	maps.DeleteFunc(p.leftBehind, func(_ serverID, id pgcluster.NodeID) bool { return isUnusable(id) })
	return stranded, err
}
