package httpapi

import (
	"cmp"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
)

// failover starts a forced failover, which may lose acknowledged writes.
func (s *server) failover(a changeRequest[wire.FailoverRequest]) (wire.OperationAnswer, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.OperationAnswer{}, err
	}
	if !a.in.AcceptDataLoss {
		return wire.OperationAnswer{}, invalid("accept_data_loss",
			"must be true, because a forced failover can lose acknowledged writes; a failover without data loss starts automatically")
	}
	policy, err := s.replayPolicy(a.in.MaxReplay)
	if err != nil {
		return wire.OperationAnswer{}, err
	}
	action := actionWithNode("failover with data loss accepted", "to", a.in.To)
	st, err := s.commitChange(a.Context(), a.auditEntry(action, a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.ForceFailover(st, v, policy, a.in.To, a.historyReason(a.in.Reason))
	})
	return wire.OperationAnswer{Operation: st.Op}, err
}

// replayPolicy returns the policy for a request with the given max_replay_seconds.
func (s *server) replayPolicy(seconds *int32) (failover.Policy, error) {
	p := s.Policy
	if seconds != nil {
		p.MaxReplay = time.Duration(*seconds) * time.Second
	}
	if p.MaxReplay < 0 {
		return p, invalid("max_replay_seconds", "must not be negative")
	}
	return p, nil
}

func (s *server) restart(a changeRequest[wire.RestartRequest]) (wire.OperationAnswer, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.OperationAnswer{}, err
	}
	action := actionWithNode("restart", "of", cmp.Or(a.in.Node, "all nodes"))
	s.awaitSettings(a.Context())
	st, err := s.commitChange(a.Context(), a.auditEntry(action, a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.Restart(st, v, s.Policy, a.in.Node, a.historyReason(a.in.Reason))
	})
	return wire.OperationAnswer{Operation: st.Op}, err
}

// maxPauseSeconds limits the duration in a pause or maintenance request. Package failover enforces its own limit too.
const maxPauseSeconds = 7 * 24 * 3600

func (s *server) pause(a changeRequest[wire.PauseRequest]) (wire.PauseAnswer, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.PauseAnswer{}, err
	}
	if a.in.Seconds < 1 || a.in.Seconds > maxPauseSeconds {
		return wire.PauseAnswer{}, invalid("seconds", fmt.Sprintf("must be a number from 1 to %d, but is %d", maxPauseSeconds, a.in.Seconds))
	}
	duration := time.Duration(a.in.Seconds) * time.Second
	st, err := s.commitChange(a.Context(), a.auditEntry(fmt.Sprintf("pause for %s", duration), a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		until := v.Wall.Add(duration) // Use the leader's clock, which also ends the pause.
		return failover.SetPause(st, v, s.Policy, until, a.historyReason(a.in.Reason))
	})
	return wire.PauseAnswer{Paused: st.Paused}, err
}

func (s *server) resume(a changeRequest[wire.ReasonRequest]) (wire.PauseAnswer, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.PauseAnswer{}, err
	}
	st, err := s.commitChange(a.Context(), a.auditEntry("resume", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.Resume(st, v, s.Policy, a.historyReason(a.in.Reason))
	})
	return wire.PauseAnswer{Paused: st.Paused}, err
}
