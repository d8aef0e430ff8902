package simulation_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/play"
)

// Simulated users visit while experiments are edited and the primary's PostgreSQL is killed. The oracle verifies every
// response.
func TestWorld(t *testing.T) { //nolint:paralleltest // see faults_test.go
	c := dedicated(t, new(bed)).use(t) // A new cluster has no other experiments that set values.
	ctx, cancel := context.WithTimeout(t.Context(), faultTimeout)
	defer cancel()
	ctx, release := c.Guard(ctx)
	defer release()
	r, err := play.Run(ctx, play.On(c), play.Options{
		Seed: 7, People: 500, Duration: 15 * time.Second, Progress: t.Output(), Cluster: c, Faults: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.WriteText(t.Output()); err != nil {
		t.Error(err)
	}
	if err := r.Err(); err != nil {
		t.Error(err)
	}
	if r.Visits != 1000 || r.Edits["made"] < 10 || len(r.Faults) != 1 || r.Assignments < 500 {
		t.Errorf("too little activity: %d visits, edits %v, faults %v, %d assignments", r.Visits, r.Edits, r.Faults, r.Assignments)
	}
}

// Most users go to applications that use local evaluation. One application is killed and one hangs. The SDK leases
// outlast the test, so that no edit overtakes a decision however slow the machine is.
func TestWorld_shopsWithLeases(t *testing.T) { //nolint:paralleltest // see faults_test.go
	c := dedicated(t, new(bed)).use(t)
	ctx, cancel := context.WithTimeout(t.Context(), faultTimeout)
	defer cancel()
	ctx, release := c.Guard(ctx)
	defer release()
	xpd := clustertest.Program(t, "xpd")
	r, err := play.Run(ctx, play.On(c), play.Options{
		Seed: 5, People: 150, Duration: 8 * time.Second, Progress: t.Output(), Cluster: c, Faults: 1,
		Shops: &play.Shops{Number: 2, Faults: 2, Lease: time.Hour, Command: play.ShopCommand(xpd, c.URLs(), c.CAFile(), c.TokenFile())},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(r.WriteText(t.Output()), r.Err()); err != nil {
		t.Error(err)
	}
	if r.Visits != 300 || r.Local.Answered == 0 || len(r.Faults) == 0 {
		t.Errorf("too little activity: %d visits, %+v, faults %v", r.Visits, r.Local, r.Faults)
	}
}
