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
	"github.com/xpd-platform/xpd/internal/errand"
	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/tuning/activity"
)

// PostgreSQL is looked at only while a request is late: each look takes a processor from the others.
const (
	late      = 2 * time.Millisecond
	lookPause = 500 * time.Microsecond
)

// Tail is where the time of the slowest thousandth of requests went.
type Tail struct {
	Latency simulation.Latency `json:"latency"`  // of all
	Slowest []Slow             `json:"requests"` // the slowest first
}

// Slow is the time of one request, in the parts that pgctl top shows. Here the wait for its turn
// is a part of its own.
type Slow struct {
	Took  simulation.Millis                   `json:"took_ms"`
	Turn  simulation.Millis                   `json:"turn_ms"`
	Parts map[activity.Part]simulation.Millis `json:"parts_ms"`
}

// look is what the sessions of the queues were at.
type look struct {
	at    time.Time
	parts []activity.Part
}

// Tail has xpd tell the time of each request, and looks at the primary meanwhile.
func (b *Bench) Tail(ctx context.Context) (*Tail, error) {
	b.say("Following the slowest requests …")
	c := newCaller("xpd", b.Cluster.URLs(), b.Cluster.Trust(), b.credentials()+errand.TimingHeader+": 1\r\n", b.xpd.people)
	o := onlooker{wake: make(chan struct{}, 1)}
	var samples []sample
	var looks []look
	ended := make(chan struct{})
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) {
		defer close(ended)
		samples, err = c.at(ctx, load{mix: b.Mix, rate: b.Rate, time: b.Each, watch: o.watch})
		return err
	})
	g.Go(func() (err error) {
		looks, err = o.run(ctx, b.admin, ended)
		return err
	})
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return tailOf(samples, looks)
}

func tailOf(samples []sample, looks []look) (*Tail, error) {
	samples = slices.DeleteFunc(samples, func(s sample) bool { return s.timing == "" }) // exposures and events
	if len(samples) == 0 {
		return nil, errors.New("only requests for treatments tell where their time went: there was none")
	}
	t := &Tail{Latency: summarise(samples)}
	slices.SortFunc(samples, func(a, b sample) int { return cmp.Compare(b.took(), a.took()) })
	for _, s := range samples[:(len(samples)+999)/1000] {
		told, ok := errand.ParseTiming(s.timing)
		if !ok {
			return nil, fmt.Errorf("xpd tells of its time as %q", s.timing)
		}
		slow := Slow{Took: simulation.Millis(s.took()), Turn: simulation.Millis(told.Turn), Parts: map[activity.Part]simulation.Millis{
			activity.Connection: simulation.Millis(told.Connection),
			activity.Processor:  simulation.Millis(s.took() - told.Turn - told.Connection - told.Database),
		}}
		// The way there counts as long as the way back.
		until := s.answered.Add(-(s.answered.Sub(s.sent)-told.Total)/2 - told.After)
		for part, d := range divide(looks, until.Add(-told.Database), until) {
			slow.Parts[part] += simulation.Millis(d)
		}
		t.Slowest = append(t.Slowest, slow)
	}
	return t, nil
}

// divide gives each moment of a time in PostgreSQL to what the next look saw, the last moments to
// the last look. While nobody was seen at work, question or answer were on their way.
func divide(looks []look, from, until time.Time) map[activity.Part]time.Duration {
	parts := map[activity.Part]time.Duration{}
	give := func(seen []activity.Part, d time.Duration) {
		if len(seen) == 0 {
			parts[activity.Network] += d
		}
		for _, p := range seen {
			parts[p] += d / time.Duration(len(seen))
		}
	}
	var last []activity.Part
	for _, l := range looks {
		if l.at.After(from) && l.at.Before(until) {
			give(l.parts, l.at.Sub(from))
			from, last = l.at, l.parts
		}
	}
	give(last, until.Sub(from))
	return parts
}

// onlooker looks at PostgreSQL while requests are late.
type onlooker struct {
	late atomic.Int64
	wake chan struct{}
}

func (o *onlooker) watch() (ended func()) {
	timer := time.AfterFunc(late, func() {
		o.late.Add(1)
		select {
		case o.wake <- struct{}{}:
		default:
		}
	})
	return func() {
		if !timer.Stop() {
			o.late.Add(-1)
		}
	}
}

func (o *onlooker) run(ctx context.Context, conn *pgx.Conn, ended <-chan struct{}) ([]look, error) {
	clock, err := newAlarm()
	if err != nil {
		return nil, err
	}
	defer clock.file.Close()
	var all []look
	for {
		select {
		case <-ended:
			return all, nil
		case <-o.wake:
		}
		for o.late.Load() > 0 {
			l, err := lookAt(ctx, conn)
			if err := errors.Join(err, clock.sleepUntil(time.Now().Add(lookPause))); err != nil {
				return nil, fmt.Errorf("look at the primary's sessions: %w", err)
			}
			all = append(all, l)
		}
	}
}

// The view pg_stat_activity is this with two joins.
const lookSQL = `
SELECT coalesce(wait_event_type, ''), coalesce(wait_event, ''), left(query, 200) FROM pg_stat_get_activity(NULL)
WHERE state = 'active' AND usesysid = '` + agent.ServiceRole + `'::regrole`

func lookAt(ctx context.Context, conn *pgx.Conn) (l look, err error) {
	rows, err := conn.Query(ctx, lookSQL) //nolint:rowserrcheck // ForEachRow does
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
