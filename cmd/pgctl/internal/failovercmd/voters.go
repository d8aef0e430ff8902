package failovercmd

import (
	"context"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
)

// AwaitSoleVoter waits until, in single-node mode, only the primary votes in Raft. Both nodes vote for a moment after a
// switchover, and stopping the former primary then would leave the cluster without a Raft leader.
func AwaitSoleVoter(ctx context.Context, env *command.Env) error {
	_, err := env.PollCluster(ctx, "the former primary could safely be stopped", func(now client.Cluster) (bool, string) {
		isSoleVoter := now.Confirmed && now.Voters <= 1 && now.Leader == now.Primary
		return now.SingleNode == "" || now.Site.IsStandby() || isSoleVoter, "waiting until only the primary votes in Raft"
	})
	return err
}
