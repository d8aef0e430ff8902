package daemon

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/singleflight"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/dbtrace"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/tuning/activity"
	"github.com/xpd-platform/xpd/tuning/hostfacts"
	"github.com/xpd-platform/xpd/tuning/pgactivity"
)

const (
	sampleInterval        = 3 * time.Millisecond
	postgresSampleTimeout = activity.Window + 1500*time.Millisecond // after this, the sample omits PostgreSQL
)

// trackInFlight is middleware that counts the unit requests (treatments, exposures and events) in flight. It labels all
// other requests, so that diagnostics can show which requests hold the pool's connections.
func (q *requestStats) trackInFlight(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isUnitRoute(r.URL.Path) {
			q.inFlight.Add(1)
			defer q.inFlight.Add(-1)
		} else {
			r = r.WithContext(dbtrace.WithSpan(r.Context(), &dbtrace.Span{Name: r.Method + " " + redactPath(r.URL.Path)}))
		}
		next.ServeHTTP(w, r)
	})
}

// redactPath removes the parts of a path that may contain a user's ID.
func redactPath(path string) string {
	parts := strings.SplitN(path, "/", 5)
	switch {
	case len(parts) <= 3 || parts[2] == "import" || parts[2] == "export":
		return path
	case len(parts) == 5 && parts[2] == "experiments" && !strings.Contains(parts[4], "/"):
		return path
	}
	return strings.Join(parts[:3], "/") + "/…"
}

// newActivitySampler returns a function that samples the node's current activity. Sampling runs only on request and
// uses no pooled connection. Concurrent callers share one sample, and therefore one of the connections reserved for
// superusers.
func newActivitySampler(d *daemon) func(context.Context) (activity.Node, error) {
	var group singleflight.Group
	return func(ctx context.Context) (activity.Node, error) {
		sample, err, _ := group.Do("", func() (any, error) { return sampleActivity(context.WithoutCancel(ctx), d), nil })
		n, _ := sample.(activity.Node)
		return n, err
	}
}

func sampleActivity(ctx context.Context, d *daemon) activity.Node {
	n := activity.Node{Node: d.Node}
	ticks, until := hostfacts.ReadTicks(), time.Now().Add(activity.Window)
	var wg sync.WaitGroup
	// Unseen is the reason why PostgreSQL could not be sampled, or "".
	wg.Go(func() {
		if panics.Contain(ctx, "the sampling for pgctl top", func() { n.Postgres, n.Unseen = samplePostgres(ctx, d.agent, until) }) {
			n.Unseen = "xpd recovered from a panic: see pgctl doctor"
		}
	})

	var inFlight, samples float64
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	for ; samples == 0 || time.Now().Before(until); samples++ {
		<-tick.C
		inFlight += float64(d.requestStats.inFlight.Load())
		for _, q := range pgstore.Queues(d.service.Store) {
			if q.Reads {
				addQueueSample(&n.Lookups, q)
			} else {
				addQueueSample(&n.Writes, q)
			}
		}
	}
	averageQueues(&n.Lookups, samples)
	averageQueues(&n.Writes, samples)
	n.Requests, n.Pool, n.Busy = d.requestStats.rates(time.Now()), d.pools.Use(), hostfacts.ReadTicks().BusySince(ticks)
	n.Requests.UnderWay = inFlight / samples
	if s := d.throttle.Status(); len(s.Jobs) > 0 {
		n.Jobs = &activity.Jobs{Names: s.Jobs, Share: s.Share, Slowing: s.IsSlowing}
	}
	wg.Wait()
	return n
}

// addQueueSample adds the requests of one queue to the totals in to. A queue sends its requests to PostgreSQL in batches.
// Carried counts the requests in the running batch, and Behind counts the requests that wait for that batch. Both are added
// under the batch's current phase (q.Step): working in xpd (Here), or waiting for a primary, a connection or the database.
func addQueueSample(to *activity.Queues, q pgstore.Queue) {
	at := func(s *activity.Steps) *float64 {
		return [...]*float64{dbtrace.StepLocal: &s.Here, dbtrace.StepAwaitPrimary: &s.Primary, dbtrace.StepAwaitConnection: &s.Connection, dbtrace.StepDatabase: &s.Database}[q.Step]
	}
	*at(&to.Carried) += float64(q.Carried)
	*at(&to.Behind) += float64(q.Waiting)
	if q.Step == dbtrace.StepDatabase {
		to.Sessions++
	}
}

// averageQueues turns the totals in q into averages per sample.
func averageQueues(q *activity.Queues, samples float64) {
	q.Sessions /= samples
	for _, s := range []*activity.Steps{&q.Carried, &q.Behind} {
		*s = activity.Steps{Here: s.Here / samples, Primary: s.Primary / samples, Connection: s.Connection / samples, Database: s.Database / samples}
	}
}

// samplePostgres samples the activity of the local PostgreSQL. If that fails, reason explains why. On a witness, both
// results are empty.
func samplePostgres(ctx context.Context, a nodeAgent, until time.Time) (s *activity.Server, reason string) {
	local, ok := a.(interface {
		ReadAs(ctx context.Context, database, role string) (*pgx.Conn, error)
	})
	if !ok {
		return nil, ""
	}
	if r := a.Report(); !r.Running() {
		return nil, "the server's state is " + string(r.Process)
	}
	ctx, cancel := context.WithTimeout(ctx, postgresSampleTimeout)
	defer cancel()
	c, err := local.ReadAs(ctx, agent.Database, agent.AdminRole)
	if err == nil {
		defer c.Close(ctx)
		s, err = pgactivity.Reader{Admin: agent.AdminRole, Service: agent.ServiceRole, OfQueues: pgstore.OfQueues}.Read(ctx, c, until)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil, "the server did not respond in time"
	case err != nil:
		return nil, err.Error()
	}
	return s, ""
}
