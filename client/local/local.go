package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// ReasonLeaseEnded says that the process has been alone for longer than its lease, and does not know the unit.
const ReasonLeaseEnded = experiment.ReasonLeaseEnded

const (
	defaultLease = 10 * time.Second // longer than a failover
	defaultUnits = 50_000
)

// Options may be left empty.
type Options struct {
	// Name is what experimenters are told when an edit waits for the process; "": its host and number.
	Name string
	// Lease is how long the process enrols units without hearing from a node, and so how long an
	// edit waits for it if it is killed, hangs or is cut off: 1 s to 1 h; 0: 10 s.
	Lease time.Duration
	// Folder keeps decisions, exposures and events until the service has them, as client.OpenRecorder
	// does; "": they are lost if the process ends without Close.
	Folder string
	// Units is how many are remembered at least, and twice as many at most; 0: 50,000.
	Units int
	// Recorder says how exposures and events are sent. Its Room holds for decisions too.
	Recorder client.RecorderOptions
	// Logger is told when the lease is in trouble; nil: slog.Default().
	Logger *slog.Logger

	every time.Duration // between two renewals; tests are in a hurry
}

// Status is how a Client stands.
type Status struct {
	Version int64         // of the definitions
	Age     time.Duration // since they were last known to be current
	Alone   bool          // the lease has ended, and no node answers
	Stored  time.Time     // all that it has decided before is stored

	// Asking has the layers about which nodes are asked for now, as they are being edited or their
	// filters made, and experiment.Catalogue while an experiment is being started.
	Asking []string

	Answered, Asked uint64 // questions that it has answered by itself, and that it has passed on
}

// Client answers as a client.Client does. It is safe for concurrent use.
type Client struct {
	c        *client.Client
	recorder *client.Recorder
	lease    *lease
	stop     context.CancelFunc // renewing
	renewing sync.WaitGroup

	answered, asked atomic.Uint64

	// A decision is taken while its view is the current one, so none comes behind the flush
	// that follows a new view.
	mu      sync.Mutex
	view    *view
	memory  memory
	taken   uint64 // counts decisions
	written uint64 // of those, how many the service has
	stored  time.Time
	changed chan struct{}
	alone   bool
	closed  bool
	company context.Context //nolint:containedctx // ends when it is alone, and with it all questions to nodes
	part    context.CancelFunc
}

// New is NewWith without options.
func New(ctx context.Context, c *client.Client) (*Client, error) { return NewWith(ctx, c, Options{}) }

// NewWith returns once it has the definitions, or ctx ends. The token of c needs the role assign,
// and ingest for events. The Client goes on until it is closed.
func NewWith(ctx context.Context, c *client.Client, o Options) (*Client, error) {
	if o.Lease = cmp.Or(o.Lease, defaultLease); o.Lease < experiment.MinLease || o.Lease > experiment.MaxLease {
		return nil, fmt.Errorf("local: a lease of %s: want %s to %s", o.Lease, experiment.MinLease, experiment.MaxLease)
	}
	if o.Name == "" {
		host, _ := os.Hostname() // the number alone will do
		o.Name = fmt.Sprintf("%s[%d]", host, os.Getpid())
	}
	o.every = cmp.Or(o.every, renewEvery)
	if o.Units <= 0 {
		o.Units = defaultUnits
	}
	o.Logger = cmp.Or(o.Logger, o.Recorder.Logger, slog.Default())
	o.Recorder.Logger = cmp.Or(o.Recorder.Logger, o.Logger)
	l := &Client{c: c, view: &view{}, memory: newMemory(o.Units), changed: make(chan struct{})}
	l.company, l.part = context.WithCancel(context.Background())
	l.lease = &lease{l: l, o: o, id: uuid.NewString(), leases: client.NewLeases(c)}
	var err error
	if l.recorder, err = newRecorder(c, o); err != nil { //nolint:contextcheck // a Recorder ends by Close
		return nil, err
	}
	if err := l.lease.begin(ctx); err != nil {
		now, cancel := context.WithCancel(ctx)
		cancel()
		_ = l.recorder.Close(now) // it has only what is in the folder
		return nil, fmt.Errorf("local: take a lease: %w", err)
	}
	ctx, l.stop = context.WithCancel(context.WithoutCancel(ctx))
	l.renewing.Go(func() { l.lease.keep(ctx) })
	l.renewing.Go(func() { l.lease.watch(ctx) })
	return l, nil
}

func newRecorder(c *client.Client, o Options) (*client.Recorder, error) {
	if o.Folder == "" {
		return client.NewRecorder(c, o.Recorder), nil
	}
	return client.OpenRecorder(c, o.Folder, o.Recorder)
}

// Alias is that of client.Client. Here both ids have the person's treatments at once.
func (l *Client) Alias(ctx context.Context, from, to client.Unit) error {
	if err := l.flushFor(ctx, from, to); err != nil {
		return err
	}
	err := l.c.Alias(ctx, from, to)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.memory.join([]experiment.Print{printOf(from), printOf(to)}, time.Now()) // it may be done in spite of an error
	return err
}

// Expose is that of client.Recorder. Use no other for treatments of l: they may not be stored yet.
func (l *Client) Expose(u client.Unit, seen ...client.Treatment) error {
	return l.recorder.Expose(u, seen...)
}

// Record is that of client.Recorder.
func (l *Client) Record(e client.Event) error { return l.recorder.Record(e) }

// Flush returns nil once all that was decided so far is stored. A page needs it only if another
// program is about to ask for the same unit with other attributes, or to confirm its exposure.
func (l *Client) Flush(ctx context.Context) error {
	l.mu.Lock()
	taken, now := l.taken, time.Now()
	l.mu.Unlock()
	if err := l.recorder.Decisions().Flush(ctx); err != nil {
		return fmt.Errorf("store decisions: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.written = max(l.written, taken); now.After(l.stored) {
		l.stored = now
	}
	return nil
}

// flushFor is Flush if anything about the units is not stored yet.
func (l *Client) flushFor(ctx context.Context, units ...client.Unit) error {
	l.mu.Lock()
	waits := slices.ContainsFunc(units, func(u client.Unit) bool { return l.memory.get(printOf(u), u).taken > l.written })
	l.mu.Unlock()
	if !waits {
		return nil
	}
	ctx, cancel := l.recorder.Decisions().ForAPage(ctx)
	defer cancel()
	return l.Flush(ctx)
}

// Definitions returns those that it goes by, without descriptions and metrics.
func (l *Client) Definitions() *experiment.Snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.view.snap
}

// Status returns how it stands now.
func (l *Client) Status() Status {
	l.mu.Lock()
	v, alone, stored := l.view, l.alone, l.stored
	l.mu.Unlock()
	return Status{
		Version: v.snap.Version(), Age: time.Since(v.heard), Alone: alone, Stored: stored, Asking: v.asking(),
		Answered: l.answered.Load(), Asked: l.asked.Load(),
	}
}

// Changed returns a channel that is closed when Version, Alone or Asking of the Status next change,
// and by Close. Call it before Status, so that nothing is missed.
func (l *Client) Changed() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

// announce is called with the lock.
func (l *Client) announce() {
	if l.closed {
		return
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

// Close stores what waits, until ctx ends, and gives the lease back, so that no edit waits for it.
// It returns an error if decisions could not be stored, or anything was lost; events and exposures
// that stay in the folder are not. Questions that come later go to the nodes.
func (l *Client) Close(ctx context.Context) error {
	l.stop()
	l.renewing.Wait()
	l.mu.Lock()
	again := l.closed
	if !again {
		l.view, l.closed = l.view.withoutHolds(), true
		l.setAlone(false)
		close(l.changed)
	}
	l.mu.Unlock()
	var err error
	if !again {
		err = l.lease.end(ctx)
	}
	return errors.Join(err, l.recorder.Close(ctx))
}

// setAlone is called with the lock.
func (l *Client) setAlone(alone bool) {
	if l.alone == alone {
		return
	}
	if l.alone = alone; alone {
		l.part()
	} else {
		l.company, l.part = context.WithCancel(context.Background())
	}
	l.announce()
}

func printOf(u client.Unit) experiment.Print { return experiment.Unit(u).Key().Print() }
