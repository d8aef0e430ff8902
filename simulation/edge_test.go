package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/internal/edgeproc"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/play"
)

// edgeShopper makes purchases through an edge, and remembers what the edge has acknowledged.
type edgeShopper struct {
	experiment, unitType string

	mu         sync.Mutex
	treatments map[client.Unit]string
	exposed    []client.Unit
	events     []string
	progress   chan struct{} // receives after each complete visit, if a receiver is waiting
}

func newEdgeShopper(experiment, unitType string) *edgeShopper {
	return &edgeShopper{experiment: experiment, unitType: unitType, treatments: map[client.Unit]string{}, progress: make(chan struct{})}
}

func (s *edgeShopper) visit(ctx context.Context, c *client.Client) error {
	user := client.Unit{Type: s.unitType, ID: uuid.NewString()}
	remember := func(err error, note func()) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if err == nil {
			note()
		}
		return err
	}
	treatment, err := c.Treatment(ctx, user, s.experiment)
	if err == nil && treatment.Treatment == "" {
		err = fmt.Errorf("no treatment: %+v", treatment)
	}
	if err := remember(err, func() { s.treatments[user] = treatment.Treatment }); err != nil {
		return err
	}
	_, err = c.Expose(ctx, user, time.Time{}, s.experiment)
	if err := remember(err, func() { s.exposed = append(s.exposed, user) }); err != nil {
		return err
	}
	id := uuid.NewString()
	_, err = c.Record(ctx, []client.Event{{ID: id, Unit: user, Type: "purchase", ItemsTotal: new(int64(1999)), Currency: "EUR"}})
	return remember(err, func() { s.events = append(s.events, id) })
}

// shopUntilKilled calls midway after some visits, and kills the edge after some more visits, with requests in flight.
func (s *edgeShopper) shopUntilKilled(ctx context.Context, edge *edgeproc.Process, midway func() error) error {
	const shoppers, visits = 4, 50
	c, err := client.NewWith([]string{edge.URL}, client.Options{Strict: true})
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop(nil)
	defer edge.Kill()
	for range shoppers {
		running.Go(func() {
			for ctx.Err() == nil {
				if err := s.visit(ctx, c); err != nil {
					stop(err)
				}
				select {
				case s.progress <- struct{}{}:
				case <-ctx.Done():
				}
			}
		})
	}
	for i := range 2 * visits {
		select {
		case <-s.progress:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if i == visits {
			if err := midway(); err != nil {
				return err
			}
		}
	}
	return nil
}

// An edge is killed under load, twice. The second time, the primary has just been killed, so the spool has the only copy.
// Everything that the edge acknowledged is stored in the end.
func TestEdge_killedWithThePrimary(t *testing.T) { //nolint:paralleltest // see faults_test.go
	c := dedicated(t, new(bed)).use(t)
	ctx, cancel := context.WithTimeout(t.Context(), faultTimeout)
	defer cancel()
	require := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	admin, err := c.Client()
	require(err)
	require(simulation.Install(ctx, admin, simulation.Samples()))
	dir := t.TempDir()
	start := func() *edgeproc.Process {
		t.Helper()
		edge, err := edgeproc.Start(ctx, edgeproc.Options{
			Program: clustertest.Program(t, "xpd"), Servers: c.URLs(), CAFile: c.CAFile(), TokenFile: c.TokenFile(), Dir: dir,
			Flags: []string{"--lease=1h", "--timeout=1m"}, Log: t.Output(), // Both outlast a failover on any machine.
		})
		require(err)
		t.Cleanup(edge.Kill)
		_, err = edge.Await(ctx, edgeproc.Status.IsIdle)
		require(err)
		return edge
	}
	shopper := newEdgeShopper("checkout_button", "user")
	require(shopper.shopUntilKilled(ctx, start(), func() error { return nil }))
	primary, err := c.Primary(ctx)
	require(err)
	require(shopper.shopUntilKilled(ctx, start(), func() error { return c.KillNode(ctx, primary) }))
	require(start().Stop(ctx))
	require(restartAfterFailover(ctx, c, primary))
	shopper.expectStored(ctx, t, admin)
}

// expectStored checks that the cluster has every assignment, exposure and event that the edge has acknowledged.
func (s *edgeShopper) expectStored(ctx context.Context, t *testing.T, admin *client.Client) {
	t.Helper()
	rows, err := admin.Exports().Assignments(ctx, s.experiment)
	if err != nil {
		t.Fatal(err)
	}
	treatments, exposed := map[string]string{}, map[string]bool{}
	for _, row := range rows {
		treatments[row.Unit], exposed[row.Unit] = row.Treatment, row.ExposedAt != nil
	}
	for user, want := range s.treatments {
		if treatments[user.ID] != want {
			t.Errorf("user %s got %s from the edge, but the stored treatment is %q", user.ID, want, treatments[user.ID])
		}
	}
	for _, user := range s.exposed {
		if !exposed[user.ID] {
			t.Errorf("the acknowledged exposure of user %s is not stored", user.ID)
		}
	}
	stored, err := admin.Exports().EventIDs(ctx, time.Now().Add(-time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range s.events {
		if !stored[id] {
			t.Errorf("the acknowledged event %s is not stored", id)
		}
	}
}

func restartAfterFailover(ctx context.Context, c *localcluster.Cluster, killed pgcluster.NodeID) error {
	if _, err := c.WaitStatus(ctx, "another node is the primary", func(s failover.Status) bool { return s.Primary != "" && s.Primary != killed }); err != nil {
		return err
	}
	if err := c.StartNode(killed); err != nil {
		return err
	}
	return c.WaitReady(ctx)
}

// Most users go to edges behind a round-robin load balancer. The edges are killed, cut off and paused while experiments are edited.
// The leases outlast the test, so that no edit overtakes an assignment however slow the machine is.
func TestWorld_edges(t *testing.T) { //nolint:paralleltest // see faults_test.go
	c := dedicated(t, new(bed)).use(t)
	ctx, cancel := context.WithTimeout(t.Context(), faultTimeout)
	defer cancel()
	ctx, release := c.Guard(ctx)
	defer release()
	r, err := play.Run(ctx, play.On(c), play.Options{
		Seed: 5, People: 150, Duration: 10 * time.Second, Progress: t.Output(), Cluster: c,
		Edges: &play.Edges{Number: 2, Faults: 3, Lease: time.Hour, Program: clustertest.Program(t, "xpd"), CAFile: c.CAFile(), TokenFile: c.TokenFile()},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(r.WriteText(t.Output()), r.Err()); err != nil {
		t.Error(err)
	}
	if r.Visits != 300 || r.Local.ToEdges == 0 || r.Local.Answered == 0 || r.Exposures == 0 || len(r.Faults) == 0 {
		t.Errorf("too little activity: %d visits, %+v, faults %v", r.Visits, r.Local, r.Faults)
	}
}
