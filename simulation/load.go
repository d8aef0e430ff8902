package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const (
	// maxInFlight limits the requests in flight. It is far above the backlog from a pause of a few seconds. A request
	// that would exceed the limit counts as failed.
	maxInFlight = 10_000
	// requestTimeout is how long a simulated user waits for a response, across all nodes and retries.
	requestTimeout = 30 * time.Second
	// attemptTimeout limits one attempt on one node. It is slightly longer than the node's own timeout.
	attemptTimeout = 20 * time.Second
	// deadPeerTimeout is how long a host may leave TCP packets unacknowledged.
	deadPeerTimeout = 2 * time.Second
	// idleTimeout closes the hundreds of connections that a write pause leaves behind, which would look like a leak in the nodes.
	idleTimeout = 15 * time.Second
)

// load sends a stream of requests to a cluster and records the responses.
type load struct {
	urls    [][]string // for each node, the URLs of all nodes, starting with that node
	http    *http.Client
	token   func() string // returns the current token, because tokens can be renewed during a load
	turn    atomic.Uint64 // counts the requests, to choose the first node in round-robin order
	keys    []string      // experiment keys
	journal *journal
	timeout time.Duration // overrides requestTimeout unless it is 0
	latency recorder

	made, failed, retried, dropped atomic.Int64 // see Requests; dropped requests were never sent, because of maxInFlight
	mu                             sync.Mutex
	failures                       []string            // descriptions of the first failed requests
	inFlight                       map[int64]time.Time // scheduled times of the requests in flight, by request number
}

func newLoad(cluster *localcluster.Cluster, j *journal) *load {
	urls := cluster.URLs()
	l := &load{
		journal:  j,
		inFlight: map[int64]time.Time{},
		token:    func() string { return cluster.Token(access.RoleAssign, access.RoleIngest) },
		http: &http.Client{
			Timeout: attemptTimeout,
			Transport: &http.Transport{
				DialContext: (&net.Dialer{
					Timeout: time.Second, KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 2},
					Control: setTCPUserTimeout,
				}).DialContext,
				TLSClientConfig:     cluster.Trust(),
				MaxIdleConnsPerHost: maxInFlight,
				IdleConnTimeout:     idleTimeout,
			},
		},
	}
	for i := range urls {
		l.urls = append(l.urls, slices.Concat(urls[i:], urls[:i]))
	}
	for _, d := range loadExperiments() {
		l.keys = append(l.keys, d.Key)
	}
	return l
}

// setTCPUserTimeout makes a connection fail when its peer stops acknowledging packets, so that requests do not wait for
// a dead host.
func setTCPUserTimeout(_, _ string, c syscall.RawConn) error {
	var err error
	controlErr := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deadPeerTimeout.Milliseconds()))
	})
	return errors.Join(controlErr, err)
}

// run sends each request from next at its scheduled time after start, regardless of earlier responses, until stop is
// closed. It then waits for the requests in flight. If ctx ends, it cancels them.
func (l *load) run(ctx context.Context, start time.Time, next func() arrival, stop <-chan struct{}) {
	var inFlight sync.WaitGroup
	defer inFlight.Wait()
	slots := make(chan struct{}, maxInFlight)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for n := int64(1); ; n++ {
		a := next()
		due := start.Add(a.at)
		timer.Reset(time.Until(due))
		select {
		case <-timer.C:
		case <-stop:
			return
		case <-ctx.Done():
			return
		}
		l.made.Add(1)
		select {
		case slots <- struct{}{}:
		default:
			l.dropped.Add(1)
			continue
		}
		finished := l.trackRequest(n, due)
		inFlight.Go(func() {
			l.send(ctx, a, due)
			finished()
			<-slots
		})
	}
}

// trackRequest marks request n as in flight until the returned function is called.
func (l *load) trackRequest(n int64, due time.Time) (finished func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inFlight[n] = due
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.inFlight, n)
	}
}

// finishedUntil reports whether all requests that were scheduled before t have finished.
func (l *load) finishedUntil(t time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, due := range l.inFlight {
		if due.Before(t) {
			return false
		}
	}
	return true
}

// send performs one request and records its outcome.
func (l *load) send(ctx context.Context, a arrival, due time.Time) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(l.timeout, requestTimeout))
	defer cancel()
	// Each request gets a new client that starts with the next node in round-robin order. Hedging is disabled, so the
	// latency is that of one node. All clients share their connections.
	turn := l.turn.Add(1)
	c, err := client.NewWith(l.urls[turn%uint64(len(l.urls))], client.Options{HTTP: l.http, Token: l.token(), HedgeAfter: -1})
	if err == nil {
		err = l.doRequest(ctx, c, a)
	}
	took := time.Since(due)
	if err != nil {
		l.recordFailure(a, err)
		return
	}
	if c.Stats().Retries > 0 {
		l.retried.Add(1)
	}
	l.latency.add(sample{kind: a.kind, due: due, took: took})
}

// doRequest sends the request a through c, and records the acknowledged writes in the journal.
func (l *load) doRequest(ctx context.Context, c *client.Client, a arrival) error {
	unit := client.Unit{Type: unitType, ID: l.journal.unitID(a.unit)}
	switch a.kind {
	case kindNew, kindReturning:
		began := time.Now()
		got, err := c.Treatments(ctx, unit)
		if err != nil {
			return err
		}
		ended := time.Now()
		l.journal.recordTreatments(a.unit, got, a.kind == kindNew, ended)
		l.journal.recordTreatmentCalls(a.unit, got, began, ended)
		return nil
	case kindExposure:
		known := l.journal.filterAssigned(a.unit, l.keys)
		began := time.Now()
		got, err := c.Expose(ctx, unit, time.Time{}, l.keys...)
		if err != nil {
			return err
		}
		l.journal.recordExposures(a.unit, known, got)
		l.journal.recordExposureCalls(a.unit, got, began, time.Now())
		return nil
	case kindPurchase:
		return l.sendPurchase(ctx, c, unit, a)
	case kindPing:
		return c.Ping(ctx)
	}
	return fmt.Errorf("simulation: invalid request kind %d", a.kind)
}

func (l *load) sendPurchase(ctx context.Context, c *client.Client, unit client.Unit, a arrival) error {
	got, err := c.Record(ctx, []client.Event{{
		ID: a.event.String(), Unit: unit, Type: experiment.EventPurchase, OccurredAt: time.Now().UTC(),
		ItemsTotal: &a.itemsTotal, Discounts: &a.discounts, Currency: "EUR",
	}})
	if err != nil {
		return err
	}
	if len(got) != 1 || got[0].Result == client.EventRejected {
		return fmt.Errorf("purchase was not stored: %+v", got)
	}
	l.journal.recordEvent(a.event, purchase{unit.ID, a.itemsTotal, a.discounts})
	return nil
}

// recordFailure counts a failed request. A request that this process canceled is not counted at all.
func (l *load) recordFailure(a arrival, err error) {
	if errors.Is(err, context.Canceled) {
		l.made.Add(-1)
		return
	}
	l.failed.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.failures) < maxViolations {
		l.failures = append(l.failures, fmt.Sprintf("%s, scheduled %s after the start: %s", a.kind, a.at.Round(time.Millisecond), err))
	}
}

// counts returns the request counters.
func (l *load) counts() Requests {
	return Requests{
		Made: l.made.Load(), Failed: l.failed.Load() + l.dropped.Load(),
		Retried: l.retried.Load(), TurnedAway: l.dropped.Load(),
	}
}

// Requests counts the requests of a stream.
type Requests struct {
	Made       int64 `json:"made"`        // all requests that were due, including those that failed or were never sent
	Failed     int64 `json:"failed"`      // no successful response, even after retries; includes TurnedAway
	Retried    int64 `json:"retried"`     // succeeded after at least one retry
	TurnedAway int64 `json:"turned_away"` // never sent, because too many requests were in flight: the load was too high for this machine
}
