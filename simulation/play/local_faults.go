package play

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"
)

// faultPlan describes the faults of the applications with local evaluation, or those of the edges.
type faultPlan struct {
	forEdges    bool
	count       int
	phase       float64  // the position of each fault within its share of the duration, from 0 to 1; nodes have 0.5
	names       []string // the faults, which take turns
	beyondLease []string // further faults, if the lease is short enough to wait for its expiry
}

func (sim *runner) listFaultPlans() []faultPlan {
	return []faultPlan{
		{false, sim.o.Shops.Faults, 0.3, []string{killShop, hangShop}, []string{hangShopLong}},
		{true, sim.o.Edges.Faults, 0.1, []string{killEdge, cutEdge, hangEdge}, []string{cutEdgeLong, hangEdgeLong}},
	}
}

// runLocalFaults injects the faults of a plan at regular intervals.
func (sim *runner) runLocalFaults(ctx, timeLimit context.Context, plan faultPlan) error {
	targets := slices.DeleteFunc(slices.Clone(sim.local), func(s *localShop) bool { return s.isEdge != plan.forEdges })
	if len(targets) == 0 {
		return nil
	}
	faults := plan.names
	if targets[0].lease <= longLease {
		faults = slices.Concat(faults, plan.beyondLease)
	}
	for i := range plan.count {
		if !sleepUntil(timeLimit, sim.w.Start.Add(time.Duration((float64(i)+plan.phase)/float64(plan.count)*float64(sim.o.Duration)))) {
			return nil
		}
		name, s := faults[i%len(faults)], targets[(i+i/len(faults))%len(targets)]
		sim.logf("%s: %s", displayName(name), s.name)
		if err := sim.injectLocalFault(ctx, name, s); err != nil {
			return fmt.Errorf("%s: %w", displayName(name), err)
		}
		sim.mu.Lock()
		sim.r.Faults[name]++
		sim.mu.Unlock()
	}
	return nil
}

// injectLocalFault injects the named fault into s, and returns once the process is replaced, resumed or reconnected.
func (sim *runner) injectLocalFault(ctx context.Context, name string, s *localShop) error {
	p, duration := s.current(), shopHangDuration
	var err error
	switch name {
	case killShop, killEdge:
		return sim.killShop(ctx, s)
	case cutEdge, cutEdgeLong:
		sim.cutEdge(ctx, s, name == cutEdgeLong)
		return nil
	case hangShop, hangEdge:
		err = p.Signal(syscall.SIGSTOP)
	default: // hangShopLong, hangEdgeLong
		// Store the process's assignments first. Once its lease has expired, edits no longer wait for the process. A unit whose
		// assignment is not stored could then get a second treatment. That is a documented limit, but the oracle would report it.
		s.gate.Lock()
		if _, err = s.callUngated(ctx, application.flush); err == nil {
			err = p.Signal(syscall.SIGSTOP)
		}
		s.gate.Unlock()
		duration += s.lease
	}
	sleepUntil(ctx, time.Now().Add(duration))
	return errors.Join(err, p.Signal(syscall.SIGCONT))
}

// killShop kills the process of s, and waits until its replacement has stored the assignments that were buffered on disk.
func (sim *runner) killShop(ctx context.Context, s *localShop) error {
	dead := s.current()
	dead.Kill()
	if err := s.start(ctx, dead.no+1); err != nil {
		return err
	}
	if _, err := s.call(ctx, application.flush); err != nil || s.lease <= longLease {
		return err
	}
	leases := sim.admin.Leases()
	active, err := leases.List(ctx)
	for _, lease := range active {
		if lease.Name == s.processName(dead.no) {
			return leases.End(ctx, lease.ID)
		}
	}
	return err
}
