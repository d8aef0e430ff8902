package play

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/oracle"
	"github.com/xpd-platform/xpd/simulation/world"
)

const (
	// patience is how long somebody waits for an answer, over all nodes and tries: much
	// longer than any failover.
	patience = 2 * time.Minute
	// maxInFlight bounds the visits under way. More would wait in this process, not in the
	// service.
	maxInFlight = 500
	// minPace is the least time between two edits: each has to reach every node.
	minPace  = 700 * time.Millisecond
	maxEdits = 200
	newsEach = 10 * time.Second
)

// Options is the size of a simulation. The same seed, people and duration make the same people
// and edits.
type Options struct {
	Seed     uint64
	People   int
	Duration time.Duration
	Progress io.Writer // is told what happens, line by line

	Cluster *localcluster.Cluster // to be broken; nil: nothing is
	Faults  int                   // how many, spread over the time

	Shops *Shops // nil: all ask the nodes
}

// life is a simulation under way.
type life struct {
	o     Options
	s     Service
	w     world.World
	admin *client.Client
	shop  *shop
	local []*localShop
	judge *oracle.Judge

	mu       sync.Mutex
	notes    []note // not judged yet
	keys     []string
	types    map[string]string // of units, by layer and by experiment
	versions map[string]int64
	turn     int
	r        Report
}

// note is something that the judge is told once no edit is under way.
type note struct {
	at   time.Time
	tell func(*oracle.Judge)
}

// Run simulates a world on a service that is ready. The error says why that could not be done;
// a broken promise is no error, but part of the Report.
func Run(ctx context.Context, s Service, o Options) (Report, error) {
	if o.Shops == nil {
		o.Shops = new(Shops)
	}
	l := &life{
		o: o, s: s, versions: map[string]int64{}, types: map[string]string{},
		w: world.World{Seed: o.Seed, People: o.People, Start: time.Now(), Duration: o.Duration},
		r: Report{Seed: o.Seed, People: o.People, Edits: map[string]int{}, Faults: map[string]int{}},
	}
	var err error
	if l.admin, err = s.Client(s.URLs); err != nil {
		return l.r, err
	}
	experimenter, err := l.open(ctx)
	if err != nil {
		return l.r, fmt.Errorf("prepare the world: %w", err)
	}
	if l.shop, err = l.openShop(); err != nil { //nolint:contextcheck // a Recorder ends by Close
		return l.r, fmt.Errorf("open the shop: %w", err)
	}
	if err = l.openLocalShops(ctx); err == nil {
		err = l.live(ctx, experimenter)
	}
	if err == nil {
		comeBack(ctx, l)
	}
	if err := errors.Join(err, l.closeLocalShops(ctx), l.shop.close(ctx)); err != nil {
		return l.r, err
	}
	if err := l.reckon(ctx); err != nil {
		return l.r, fmt.Errorf("compare with what is stored: %w", err)
	}
	return l.r, nil
}

// live has people come, experiments edited and nodes fail until the time is over and everybody
// has an answer.
func (l *life) live(ctx context.Context, e *world.Experimenter) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	over, end := context.WithTimeout(ctx, time.Until(l.w.Start.Add(l.o.Duration)))
	defer end()
	var parts sync.WaitGroup
	parts.Go(func() { l.visits(ctx) })
	parts.Go(func() { l.edits(ctx, over, e) })
	parts.Go(func() { l.news(over) })
	parts.Go(func() {
		if err := l.faults(ctx, over); err != nil {
			stop(fmt.Errorf("break the cluster: %w", err))
		}
	})
	parts.Go(func() {
		if err := l.shopFaults(ctx, over); err != nil {
			stop(fmt.Errorf("break a shop: %w", err))
		}
	})
	parts.Wait()
	return context.Cause(ctx)
}

// visits sends everybody when they are due.
func (l *life) visits(ctx context.Context) {
	var under sync.WaitGroup
	defer under.Wait()
	places := make(chan struct{}, maxInFlight)
	calendar := l.w.Calendar()
	for v, ok := calendar.Next(); ok; v, ok = calendar.Next() {
		if !until(ctx, l.w.Start.Add(v.At)) {
			return
		}
		select {
		case places <- struct{}{}:
		case <-ctx.Done():
			return
		}
		under.Go(func() {
			l.visit(ctx, v)
			<-places
		})
	}
}

// until waits for a moment, and returns false if ctx ends before.
func until(ctx context.Context, at time.Time) bool {
	timer := time.NewTimer(time.Until(at))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// note keeps something for the judge.
func (l *life) note(tell func(*oracle.Judge)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notes = append(l.notes, note{time.Now(), tell})
}

// settle has the judge hear what was noted. No edit is under way: every version that an answer
// can name is known.
func (l *life) settle() {
	l.mu.Lock()
	notes := l.notes
	l.notes = nil
	l.mu.Unlock()
	for _, n := range notes {
		n.tell(l.judge)
	}
}

// client returns one that begins with the node whose turn it is, or with the one after that.
func (l *life) client(after int) (*client.Client, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if after == 0 {
		l.turn++
	}
	first := (l.turn + after) % len(l.s.URLs)
	return l.s.Client(append(append([]string(nil), l.s.URLs[first:]...), l.s.URLs[:first]...))
}

// say tells what happens.
func (l *life) say(format string, args ...any) {
	fmt.Fprintf(l.o.Progress, "%7.1f s  %s\n", time.Since(l.w.Start).Seconds(), fmt.Sprintf(format, args...))
}

// news tells now and then how far it is.
func (l *life) news(over context.Context) {
	tick := time.NewTicker(newsEach)
	defer tick.Stop()
	for {
		select {
		case <-over.Done():
			return
		case <-tick.C:
			l.mu.Lock()
			visits, requests := l.r.Visits, l.r.Requests
			l.mu.Unlock()
			l.say("%d of %d visits, %d requests", visits, l.w.Visits(), requests)
		}
	}
}

// asked counts a request, and what it failed by. One that this process gave up on is no failure.
func (l *life) asked(what string, retried bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.r.Requests++
	if retried {
		l.r.Retried++
	}
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	l.r.Failed++
	if l.r.Failed <= maxFailures {
		l.r.Violations = append(l.r.Violations, oracle.Violation{Check: "every request is answered", Text: what + ": " + err.Error()})
	}
}

const maxFailures = 5
