package speed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/dbtrace"
	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/tuning/activity"
)

// PostgreSQL's sessions are sampled only while a request has been running for longer than slowThreshold, because
// sampling takes CPU time from the nodes.
const (
	slowThreshold  = 2 * time.Millisecond
	sampleInterval = 500 * time.Microsecond
)

// Tail is the latency breakdown of the slowest 0.1 % of requests.
type Tail struct {
	Latency simulation.Latency `json:"latency"`  // over all requests
	Slowest []Slow             `json:"requests"` // the slowest first
}

// Slow is the latency breakdown of one request. Took is the total latency, and Turn is the time spent in xpd's request
// queue. Parts divides the rest among the categories of pgctl top, such as network and CPU.
type Slow struct {
	Took  simulation.Millis                   `json:"took_ms"`
	Turn  simulation.Millis                   `json:"turn_ms"`
	Parts map[activity.Part]simulation.Millis `json:"parts_ms"`
}

// activitySample records what the sessions that serve xpd's request queues were doing at one moment.
type activitySample struct {
	at    time.Time
	parts []activity.Part
}

// Tail runs a load with Server-Timing enabled, and samples the primary's sessions while requests are slow.
func (b *Bench) Tail(ctx context.Context) (*Tail, error) {
	b.logf("Profiling the slowest requests …")
	c := newCaller("xpd", b.Cluster.URLs(), b.Cluster.Trust(), b.authHeader()+dbtrace.TimingHeader+": 1\r\n", b.xpd.population)
	o := sampler{wake: make(chan struct{}, 1)}
	var samples []sample
	var activities []activitySample
	ended := make(chan struct{})
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) {
		defer close(ended)
		samples, err = c.runOpenLoop(ctx, load{mix: b.Mix, rate: b.Rate, time: b.Each, watch: o.watch})
		return err
	})
	g.Go(func() (err error) {
		activities, err = o.run(ctx, b.admin, ended)
		return err
	})
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return analyzeTail(samples, activities)
}

// analyzeTail breaks down the latency of the slowest 0.1 % of samples, using their Server-Timing headers and the samples of
// PostgreSQL's activity. It modifies samples.
func analyzeTail(samples []sample, activities []activitySample) (*Tail, error) {
	samples = slices.DeleteFunc(samples, func(s sample) bool { return s.timing == "" }) // exposures and events have no timing
	if len(samples) == 0 {
		return nil, errors.New("the load had no assignment requests, and only those report a latency breakdown")
	}
	t := &Tail{Latency: summarise(samples)}
	slices.SortFunc(samples, func(a, b sample) int { return cmp.Compare(b.took(), a.took()) })
	for _, s := range samples[:(len(samples)+999)/1000] {
		timing, ok := dbtrace.ParseTiming(s.timing)
		if !ok {
			return nil, fmt.Errorf("cannot parse xpd's Server-Timing header %q", s.timing)
		}
		slow := Slow{Took: simulation.Millis(s.took()), Turn: simulation.Millis(timing.Queue), Parts: map[activity.Part]simulation.Millis{
			activity.Connection: simulation.Millis(timing.Connection),
			activity.Processor:  simulation.Millis(s.took() - timing.Queue - timing.Connection - timing.Database),
		}}
		// until estimates when the request's database work ended. It assumes that the network delay is the same in both directions.
		until := s.answered.Add(-(s.answered.Sub(s.sent)-timing.Total)/2 - timing.After)
		for part, d := range attributeTime(activities, until.Add(-timing.Database), until) {
			slow.Parts[part] += simulation.Millis(d)
		}
		t.Slowest = append(t.Slowest, slow)
	}
	return t, nil
}

// attributeTime splits the database time between from and until among the activities that were sampled in that interval. Each sample
// accounts for the time since the previous sample, and the last sample also accounts for the time after it. Time without a sample or
// without an active session counts as network time.
func attributeTime(activities []activitySample, from, until time.Time) map[activity.Part]time.Duration {
	parts := map[activity.Part]time.Duration{}
	attribute := func(seen []activity.Part, d time.Duration) {
		if len(seen) == 0 {
			parts[activity.Network] += d
		}
		for _, p := range seen {
			parts[p] += d / time.Duration(len(seen))
		}
	}
	var last []activity.Part
	for _, l := range activities {
		if l.at.After(from) && l.at.Before(until) {
			attribute(l.parts, l.at.Sub(from))
			from, last = l.at, l.parts
		}
	}
	attribute(last, until.Sub(from))
	return parts
}

// sampler samples PostgreSQL's sessions while requests are slow.
type sampler struct {
	slowRequests atomic.Int64  // the number of requests in flight for longer than slowThreshold
	wake         chan struct{} // signals that a request has become slow
}

// watch counts a request as slow from slowThreshold after its start until the returned function is called.
func (o *sampler) watch() (ended func()) {
	timer := time.AfterFunc(slowThreshold, func() {
		o.slowRequests.Add(1)
		select {
		case o.wake <- struct{}{}:
		default:
		}
	})
	return func() {
		if !timer.Stop() {
			o.slowRequests.Add(-1)
		}
	}
}

// run samples the sessions through conn whenever a request is slow, and returns the samples once ended is closed.
func (o *sampler) run(ctx context.Context, conn *pgx.Conn, ended <-chan struct{}) ([]activitySample, error) {
	clock, err := newPreciseTimer()
	if err != nil {
		return nil, err
	}
	defer clock.file.Close()
	var samples []activitySample
	for {
		select {
		case <-ended:
			return samples, nil
		case <-o.wake:
		}
		for o.slowRequests.Load() > 0 {
			l, err := sampleActivity(ctx, conn)
			if err := errors.Join(err, clock.sleepUntil(time.Now().Add(sampleInterval))); err != nil {
				return nil, fmt.Errorf("sample the primary's sessions: %w", err)
			}
			samples = append(samples, l)
		}
	}
}

// activitySQL reads the function behind pg_stat_activity directly, which avoids the view's two joins.
const activitySQL = `
SELECT coalesce(wait_event_type, ''), coalesce(wait_event, ''), left(query, 200) FROM pg_stat_get_activity(NULL)
WHERE state = 'active' AND usesysid = '` + agent.ServiceRole + `'::regrole`

func sampleActivity(ctx context.Context, conn *pgx.Conn) (l activitySample, err error) {
	rows, err := conn.Query(ctx, activitySQL) //nolint:rowserrcheck // ForEachRow checks the error
	if err != nil {
		return l, err
	}
	var kind, event, sql string
	_, err = pgx.ForEachRow(rows, []any{&kind, &event, &sql}, func() error {
		if reads, ok := pgstore.OfQueues(sql); ok && reads {
			l.parts = append(l.parts, activity.PartOf(kind, event, activity.Lookup))
		} else if ok {
			l.parts = append(l.parts, activity.PartOf(kind, event, activity.Insert))
		}
		return nil
	})
	l.at = time.Now()
	return l, err
}
