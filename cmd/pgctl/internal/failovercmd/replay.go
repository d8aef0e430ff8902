package failovercmd

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
)

// subscriptionsDisabled is the code of the finding with which the new primary's agent names the subscriptions that it has disabled.
const subscriptionsDisabled = "XPD-D119"

// ReplayFlag is the flag of the commands that promote a node although it may lack acknowledged writes.
type ReplayFlag struct {
	MaxReplay *time.Duration `placeholder:"DURATION" help:"First replay newer WAL from the backup repository for up to this long (default: 2m; 0 skips the replay). To change the limit of a running replay, repeat the command."`
}

// ReplaySeconds returns the limit for the request. The result is nil without the flag, so that an older xpd accepts the request.
func (f ReplayFlag) ReplaySeconds() *int32 {
	if f.MaxReplay == nil {
		return nil
	}
	return new(int32(max(-1, min(math.Ceil(f.MaxReplay.Seconds()), math.MaxInt32))))
}

// PromotionTimeout returns the default time for the whole command.
func (f ReplayFlag) PromotionTimeout() time.Duration {
	return command.SwitchoverTimeout + max(0, f.limitOr(failover.DefaultPolicy().MaxReplay))
}

func (f ReplayFlag) limitOr(fallback time.Duration) time.Duration {
	if f.MaxReplay == nil {
		return fallback
	}
	return *f.MaxReplay
}

// DescribeReplay returns the line about the replay for a plan with the limit planned, which is 0 without backups.
func (f ReplayFlag) DescribeReplay(planned time.Duration) string {
	var b strings.Builder
	switch limit := f.limitOr(planned); {
	case planned == 0:
	case limit <= 0:
		display.WriteWrapped(&b, "  ", "warning: newer WAL in the backup repository is not replayed, so its commits are lost too")
	default:
		display.WriteWrapped(&b, "  ", "xpd first replays any newer WAL in the backup repository for up to %s, which can reduce the loss; --max-replay 0 skips the replay",
			explain.Lasted(limit))
	}
	return b.String()
}

// DescribeRunningReplay returns the progress line for a running replay.
func DescribeRunningReplay(r *failover.Replay) string {
	return "replaying WAL from the backup repository for up to " + explain.Lasted(r.Limit) + "; to stop, repeat this command with --max-replay 0"
}

// DescribePromotion returns the outcome of the last promotion's replay, and the subscriptions that the promotion has disabled. It
// omits what the cluster does not report in time, because the promotion itself has succeeded.
func DescribePromotion(ctx context.Context, env *command.Env) string {
	ctx, cancel := context.WithTimeout(ctx, command.RequestTimeout)
	defer cancel()
	var b strings.Builder
	events, _ := env.Reader.ClusterHistory(ctx, command.RecentEvents)
	for _, e := range slices.Backward(events) {
		if e.Kind == failover.EventReplay {
			display.WriteWrapped(&b, "  ", "%s", e.Reason)
		}
		if e.Kind == failover.EventReplay || e.Kind == "data loss accepted" {
			break
		}
	}
	return b.String() + DescribeDisabledSubscriptions(ctx, env)
}

// DescribeDisabledSubscriptions names the subscriptions that the primary has disabled after a loss of data, or returns "".
func DescribeDisabledSubscriptions(ctx context.Context, env *command.Env) string {
	ctx, cancel := context.WithTimeout(ctx, command.RequestTimeout)
	defer cancel()
	var b strings.Builder
	now, _ := env.Reader.Cluster(ctx)
	for _, f := range now.Findings {
		if f.Code == subscriptionsDisabled && f.Node == now.Primary {
			display.WriteWrapped(&b, "  ", "WARNING: %s", f.Problem)
			clustertext.PrintRemedy(&b, f)
		}
	}
	return b.String()
}
