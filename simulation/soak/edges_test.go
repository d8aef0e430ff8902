package soak_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/internal/edgeproc"
)

const (
	edgeCount = 2

	eventsSQL          = `SELECT id::text, items_total::text FROM public.event`
	fromAssignmentsSQL = `
FROM public.assignment
JOIN public.unit ON unit.key = assignment.unit_key
JOIN public.run ON run.id = assignment.run_id
JOIN public.experiment ON experiment.id = run.experiment_id AND experiment.key = '` + experimentKey + `'`
	assignmentsSQL = `SELECT unit.id, treatment.key` + fromAssignmentsSQL + `
JOIN public.treatment ON treatment.experiment_id = experiment.id AND treatment.no = assignment.treatment`
	exposuresSQL = `SELECT unit.id, (extract(epoch FROM exposed_at) * 1000000)::bigint::text` + fromAssignmentsSQL + `
JOIN public.exposure ON exposure.unit_key = unit.key AND exposure.run_id = run.id`
)

// edgeUsers sends new and returning users through a round-robin load balancer to the edges. A visit has three requests, so each
// exposure goes to another edge than its assignment, and the edges take turns in assigning.
type edgeUsers struct {
	edges []*edgeproc.Process
	api   *client.Client

	assigned  map[string]string // treatments by user ID
	exposed   map[string]string // the time of the first exposure by user ID, so that a later visit cannot hide a loss
	purchases map[string]string // amounts by event ID
}

func edgeName(i int) string { return fmt.Sprint("edge-", i+1) }

func startEdges(ctx context.Context, t *testing.T, c *cluster) *edgeUsers {
	t.Helper()
	e := &edgeUsers{assigned: map[string]string{}, exposed: map[string]string{}, purchases: map[string]string{}}
	var addresses []*url.URL
	tokenFile := c.TokenFile(access.RoleAssign, access.RoleIngest)
	for i := range edgeCount {
		process, err := edgeproc.Start(ctx, edgeproc.Options{
			Program: clustertest.Program(t, "xpd"), Servers: c.URLs(), Dir: c.sharedPath(edgeName(i)), Flags: []string{smallCache, "--timeout=30s"},
			CAFile: c.CAFile(), TokenFile: tokenFile,
		})
		testkit.NoError(t, err)
		t.Cleanup(process.Kill)
		eventually(ctx, t, func(ctx context.Context) error { _, err := process.Await(ctx, edgeproc.Status.IsIdle); return err })
		address, err := url.Parse(process.URL)
		testkit.NoError(t, err)
		e.edges, addresses = append(e.edges, process), append(addresses, address)
	}
	var turn atomic.Int64
	balancer := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(addresses[turn.Add(1)%edgeCount]) }})
	t.Cleanup(balancer.Close)
	var err error
	e.api, err = client.NewWith([]string{balancer.URL}, client.Options{HTTP: balancer.Client(), Strict: true, Exposures: -1})
	testkit.NoError(t, err)
	return e
}

func (e *edgeUsers) visit(ctx context.Context) error {
	known := len(e.assigned)
	user := client.Unit{Type: "user", ID: fmt.Sprint("edge-", min(known, rand.IntN(2*known+1)))} // half of the users are new
	got, err := e.api.Treatment(ctx, user, experimentKey)
	if err != nil {
		return err
	}
	if earlier, isReturning := e.assigned[user.ID]; got.Treatment == "" || isReturning && got.Treatment != earlier {
		return fmt.Errorf("%s had the treatment %q, and now gets %+v", user.ID, earlier, got)
	}
	e.assigned[user.ID] = got.Treatment
	seen := time.Now()
	if _, err := e.api.Expose(ctx, user, seen, experimentKey); err != nil {
		return err
	}
	if e.exposed[user.ID] == "" {
		e.exposed[user.ID] = fmt.Sprint(seen.UnixMicro())
	}
	id, total := uuid.NewString(), randomAmount()
	if _, err := e.api.Record(ctx, []client.Event{{ID: id, Unit: user, Type: "purchase", ItemsTotal: &total, Currency: "EUR"}}); err != nil {
		return err
	}
	e.purchases[id] = fmt.Sprint(total)
	return nil
}

func (e *edgeUsers) verify(t *testing.T, c *cluster) {
	t.Helper()
	c.awaitRows(t, "assignments of the edges", e.assigned, "xpd", assignmentsSQL)
	c.awaitRows(t, "first exposures of the edges", e.exposed, "xpd", exposuresSQL)
	c.awaitRows(t, "purchases of the edges", e.purchases, "xpd", eventsSQL)
}
