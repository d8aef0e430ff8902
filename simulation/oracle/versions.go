package oracle

import (
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/world"
)

const (
	// maxLag is how long a node may keep using a replaced version. The documented limit is one second, and the rest
	// allows for a busy machine.
	maxLag = 4 * time.Second
	// maxSkew is the tolerated clock difference.
	maxSkew = 100 * time.Millisecond
)

// version is one version of an experiment.
type version struct {
	client.Experiment

	sentAt  time.Time // when the edit was sent; the version cannot have applied earlier
	ackedAt time.Time // when the edit was acknowledged
	next    *version  // the version that replaced this version, or nil
}

// staleness returns how long the version had been replaced at the time at, or 0 if it had not been replaced by then.
func (e *version) staleness(at time.Time) time.Duration {
	if e.next == nil {
		return 0
	}
	return max(0, at.Sub(e.next.ackedAt))
}

// mayBeCurrent reports whether the version could have been the latest version at the given time.
func (e *version) mayBeCurrent(at time.Time) bool {
	return !at.Add(maxSkew).Before(e.sentAt) && (e.next == nil || !at.Add(-maxSkew).After(e.next.ackedAt))
}

// hasState compares the state as a string, to stay independent of package experiment.
func (e *version) hasState(state string) bool { return string(e.State) == state }

// isLive reports whether the experiment is running or paused in this version.
func (e *version) isLive() bool { return e.hasState("running") || e.hasState("paused") }

// keepsAssignments reports whether enrolled units keep their treatments in this version.
func (e *version) keepsAssignments() bool {
	return e.isLive() || e.hasState("stopped") && e.Outcome.Keep && e.Run != nil
}

// findTreatment returns the treatment with the given key, or nil.
func (e *version) findTreatment(key string) *client.Arm {
	for i := range e.Treatments {
		if e.Treatments[i].Key == key {
			return &e.Treatments[i]
		}
	}
	return nil
}

// openSlots returns the traffic slots that enroll units at the given time, under the percentage rollout. certain is false within a
// second of a ramp step.
func (e *version) openSlots(at time.Time) (slots world.Slots, certain bool) {
	if len(e.Ramp) == 0 {
		return e.Slots, true
	}
	n := 0
	for _, step := range e.Ramp {
		if d := at.Sub(step.At); d > -time.Second && d < time.Second {
			return nil, false
		}
		if at.After(step.At) {
			n = step.Slots
		}
	}
	return world.Slots(e.Slots).First(n), true
}

// history holds all versions of an experiment.
type history struct {
	byVersion map[int64]*version
	last      *version
}

func (s *history) add(e client.Experiment, sentAt, ackedAt time.Time) {
	if s.byVersion[e.Version] != nil {
		return // the edit changed nothing
	}
	next := &version{Experiment: e, sentAt: sentAt, ackedAt: ackedAt}
	if s.last != nil {
		s.last.next = next
	}
	s.byVersion[e.Version], s.last = next, next
}

// versionsAt returns the versions that could have been the latest version at t.
func (s *history) versionsAt(t time.Time) []*version {
	var out []*version
	for _, e := range s.byVersion {
		if e.mayBeCurrent(t) {
			out = append(out, e)
		}
	}
	return out
}
