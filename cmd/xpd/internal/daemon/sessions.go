package daemon

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/session"
	"github.com/xpd-platform/xpd/pgcluster"
)

// openSessions opens the store of console sessions.
func openSessions(ctx context.Context, d *daemon) (*session.Store, error) {
	nodes := session.Client{Transport: client.NodeTransport(d.clientTLS()), Secure: d.certs != nil, NodeToken: d.Secret.Password(pgcluster.PasswordNode)}
	return session.Open(ctx, session.Options{
		Secret: d.Secret, File: filepath.Join(d.Dir, "sign-outs.json"), Exchange: nodes.Exchange, Now: time.Now, Logger: d.Logger,
		Peers: func() []pgcluster.Member {
			if d.tokens == nil || d.membership.removed.Load() {
				return nil
			}
			members := d.Members
			if state, _ := d.raft.State(); len(state.Members) > 0 {
				members = slices.Concat(state.Members, state.PeerMembers())
			}
			return slices.DeleteFunc(slices.Clone(members), func(m pgcluster.Member) bool { return m.ID == d.Node })
		},
	})
}
