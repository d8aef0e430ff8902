package agent

import (
	"context"
	"errors"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

var errRestartPrimary = errors.New("cannot restart this node because it is not a standby: a primary is restarted only through a switchover or failover")

// restart restarts a standby, which keeps streaming from the same node. Each restart request has a number (o.Restart), so a repeated
// command from the controller causes no second restart. It returns once the standby streams again.
func (j *joiner) restart(ctx context.Context, o pgcluster.Order) error {
	isPrimary, err := j.isOrMayBePrimary(ctx)
	if err != nil {
		return err
	}
	if isPrimary {
		return errRestartPrimary
	}
	if j.postmaster.Server() != nil && j.state.get().Restarted != o.Restart {
		j.publisher.setStep("stopping PostgreSQL for a restart")
		if err := j.server.stop(ctx, fastStopTimeout); err != nil {
			return err
		}
	}
	j.publisher.setStep("starting PostgreSQL again")
	if err := j.server.start(ctx); err != nil {
		return err
	}
	s, err := j.state.save(func(s *savedState) { s.Restarted = o.Restart })
	if err != nil || s.Settings.Upstream == "" {
		return err
	}
	j.publisher.setStep("waiting to stream from " + string(s.Settings.Upstream))
	bounded, cancel := context.WithTimeout(ctx, slots.Timeout)
	defer cancel()
	return j.awaitStreaming(bounded, s.Settings.Upstream, s.Settings.UpstreamSlot(j.self))
}

// isOrMayBePrimary reports whether the node is a primary, is being promoted, or would start as a primary.
func (j *joiner) isOrMayBePrimary(ctx context.Context) (bool, error) {
	if j.postmaster.Server() != nil {
		return j.server.mayBePrimary(ctx)
	}
	d, err := j.storage.inspect(ctx)
	if err == nil && d.role == pgcluster.RoleNone {
		err = errNoData
	}
	return d.role == pgcluster.RolePrimary, err
}
