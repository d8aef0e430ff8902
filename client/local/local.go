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
	"github.com/xpd-platform/xpd/internal/cachefile"
	"github.com/xpd-platform/xpd/internal/flagusage"
)

// ReasonLeaseEnded means that the process has been offline for longer than its lease and has no cached treatment for
// the unit.
const ReasonLeaseEnded = experiment.ReasonLeaseEnded

// ErrEvaluatedWithoutNode means that an evaluation needed a node, and no node served it. The result is still usable. Its unknown
// treatments have the reason experiment.ReasonUnavailable, and Answer.Unavailable lists its unknown values. The error also wraps the
// cause, which is usually client.ErrUnavailable.
var ErrEvaluatedWithoutNode = errors.New("the result has only what this process knows")

const (
	defaultLease = 10 * time.Second // longer than a failover
	defaultUnits = 50_000

	defaultTimeout = time.Second
)

// Options configures a Client. The zero value is valid.
type Options struct {
	// Name identifies the process to experimenters whose edits are waiting for it. It defaults to the host name and
	// process ID.
	Name string
	// Lease is the duration of the SDK lease: how long the process continues to enroll units without contact with a node.
	// It is also how long an edit must wait if the process is killed, hangs or is unreachable. Lease must be between 1 s
	// and 1 h, and defaults to 10 s.
	Lease time.Duration
	// Folder is a directory that buffers decisions (local assignments), exposures and events until the service has stored
	// them, as in client.OpenRecorder. If Folder is empty, they are lost if the process exits without calling Close.
	// The directory also caches the definitions, for a process that starts during an outage. See NewWith.
	Folder string
	// Timeout limits an evaluation that needs a node. After a timeout, such evaluations fail immediately until a node
	// responds, except for one trial every 500 ms. Timeout defaults to the client's option GiveUp, or else to 1 s. With a
	// negative value, an evaluation waits until its context ends or the process goes offline.
	Timeout time.Duration
	// MergeDelay is how long Alias waits after a new merge. With 500 ms, other connected processes know of the merge before the
	// user's next request, and do not bucket the account's ID as a new unit. By default, Alias does not wait.
	MergeDelay time.Duration
	// Units is the size of the cache of recent units. The cache holds up to twice this number. It defaults to 50,000.
	Units int
	// Recorder configures how exposures and events are sent. Its field Room also limits the number of unstored
	// decisions, even with a Folder. Beyond that limit, nodes assign new units.
	Recorder client.RecorderOptions
	// Logger receives messages about problems with the lease. It defaults to slog.Default().
	Logger *slog.Logger

	renewInterval time.Duration // shortened by tests
}

// Status is the current state of a Client.
type Status struct {
	Version int64         // the version of the definitions
	Age     time.Duration // the time since the definitions were last confirmed as current
	Alone   bool          // offline: the lease has expired and no node responds
	Leased  bool          // the lease is valid
	Stored  time.Time     // all decisions made before this time are stored

	// FromCache means that the definitions were read from Options.Folder, and that no node has confirmed them yet.
	FromCache bool

	// Asking lists the layers that are temporarily evaluated by nodes, because the layers are being edited or their filters (the
	// sets of units that only a node can evaluate) are being built. It includes experiment.Catalogue, which stands for the list of
	// experiments, while an experiment is being started.
	Asking []string

	// Answered counts the requests that were evaluated locally, and Asked the requests that were forwarded to a node.
	Answered, Asked uint64

	// Queue describes the assignments, exposures, events and merges that are not stored yet, and counts the losses.
	Queue client.RecorderStats
}

// Client evaluates treatments locally, with the same results as a client.Client. It is safe for concurrent use.
type Client struct {
	c        *client.Client
	recorder *client.Recorder
	lease    *lease
	timeout  time.Duration      // Options.Timeout
	stop     context.CancelFunc // stops the lease's goroutines
	renewing sync.WaitGroup

	flagUsage flagusage.Tracker // the flags to report in the next renewal

	evaluated, forwarded atomic.Uint64 // the numbers of requests that were evaluated locally and forwarded to a node

	// A decision is queued under mu, and only while its view (the definitions and filters of one lease grant) is current.
	// No decision of an old view can therefore miss the flush that follows a new view.
	mu           sync.Mutex
	view         *view
	cache        unitCache
	breaker      breaker
	queued       uint64        // the number of decisions queued so far
	written      uint64        // the number of those decisions that are stored
	stored       time.Time     // see Status.Stored
	changed      chan struct{} // see Changed
	offline      bool
	unserved     bool // a request to a node has failed since the lease expired; only a renewal resets the field
	closed       bool
	onlineCtx    context.Context //nolint:containedctx // canceled when the process goes offline, which aborts all requests to nodes
	cancelOnline context.CancelFunc
}

// New is like NewWith with default options.
func New(ctx context.Context, c *client.Client) (*Client, error) { return NewWith(ctx, c, Options{}) }

// NewWith acquires a lease and returns once the definitions are loaded, or fails when ctx ends. The token of c needs
// the role assign, and also ingest to record events. The Client runs until it is closed, independently of ctx.
//
// If Options.Folder has cached definitions, NewWith waits for a lease for at most 3 s, and then starts offline. The Client
// then serves shipped treatments and domain defaults, and enrolls no unit until a node responds.
func NewWith(ctx context.Context, c *client.Client, o Options) (*Client, error) {
	if o.Lease = cmp.Or(o.Lease, defaultLease); o.Lease < experiment.MinLease || o.Lease > experiment.MaxLease {
		return nil, fmt.Errorf("local: invalid lease duration %s: must be between %s and %s", o.Lease, experiment.MinLease, experiment.MaxLease)
	}
	if o.Name == "" {
		host, _ := os.Hostname() // the process ID alone is enough
		o.Name = fmt.Sprintf("%s[%d]", host, os.Getpid())
	}
	o.renewInterval = cmp.Or(o.renewInterval, defaultRenewInterval)
	if o.Units <= 0 {
		o.Units = defaultUnits
	}
	o.Logger = cmp.Or(o.Logger, o.Recorder.Logger, slog.Default())
	o.Recorder.Logger = cmp.Or(o.Recorder.Logger, o.Logger)
	o.Timeout = cmp.Or(o.Timeout, max(c.CallTimeout(), 0), defaultTimeout)
	l := &Client{c: c, timeout: o.Timeout, view: &view{}, cache: newUnitCache(o.Units), changed: make(chan struct{})}
	l.onlineCtx, l.cancelOnline = context.WithCancel(context.Background())
	l.lease = &lease{l: l, o: o, id: uuid.NewString(), leases: c.Leases()}
	var err error
	if l.recorder, err = newRecorder(c, o); err != nil { //nolint:contextcheck // a Recorder runs until Close
		return nil, err
	}
	if o.Folder != "" {
		l.lease.file = &definitionsFile{File: cachefile.New[experiment.CachedDefinitions](o.Folder, o.Logger)}
	}
	if err := l.lease.start(ctx); err != nil {
		canceled, cancel := context.WithCancel(ctx)
		cancel()
		_ = l.recorder.Close(canceled) // all of its entries are on disk
		return nil, fmt.Errorf("local: acquire an SDK lease: %w", err)
	}
	ctx, l.stop = context.WithCancel(context.WithoutCancel(ctx))
	l.renewing.Go(func() { l.lease.renewLoop(ctx) })
	l.renewing.Go(func() { l.lease.watchConnectivity(ctx) })
	l.renewing.Go(func() { l.lease.watchToken(ctx) })
	if l.lease.file != nil {
		l.renewing.Go(func() { l.lease.file.Run(ctx) })
	}
	return l, nil
}

func newRecorder(c *client.Client, o Options) (*client.Recorder, error) {
	if o.Folder == "" {
		return client.NewRecorder(c, o.Recorder), nil
	}
	return client.OpenRecorder(c, o.Folder, o.Recorder)
}

// Alias is like client.Client.Alias. In this process, the merge takes effect immediately. See also Options.MergeDelay.
func (l *Client) Alias(ctx context.Context, from, to client.Unit) error {
	return l.AliasAt(ctx, from, to, time.Time{})
}

// AliasAt is like client.Client.AliasAt.
func (l *Client) AliasAt(ctx context.Context, from, to client.Unit, at time.Time) error {
	if err := l.flushFor(ctx, from, to); err != nil {
		return err
	}
	err := l.c.AliasAt(ctx, from, to, at)
	ids := []experiment.Print{fingerprintOf(from), fingerprintOf(to)}
	l.mu.Lock()
	isNew := slices.ContainsFunc(ids, func(p experiment.Print) bool {
		_, isRecent := l.cache.merged[p]
		return isRecent || !l.view.identities.Has(p)
	})
	l.cache.markMerged(ids, time.Now()) // the merge may have succeeded despite an error
	l.mu.Unlock()
	if err == nil && isNew {
		sleep(ctx, l.lease.o.MergeDelay)
	}
	return err
}

// QueueAlias is like client.Recorder.QueueAlias.
func (l *Client) QueueAlias(from, to client.Unit) error { return l.recorder.QueueAlias(from, to) }

// QueueAliasAt is like client.Recorder.QueueAliasAt.
func (l *Client) QueueAliasAt(from, to client.Unit, at time.Time) error {
	return l.recorder.QueueAliasAt(from, to, at)
}

// Expose is like client.Recorder.Expose.
func (l *Client) Expose(u client.Unit, treatments ...client.Treatment) error {
	return l.recorder.Expose(u, treatments...)
}

// ExposeAt is like client.Recorder.ExposeAt.
func (l *Client) ExposeAt(u client.Unit, at time.Time, treatments ...client.Treatment) error {
	return l.recorder.ExposeAt(u, at, treatments...)
}

// Record is like client.Recorder.Record.
func (l *Client) Record(e client.Event) error { return l.recorder.Record(e) }

// Sync is like client.Recorder.Sync: it returns nil once all assignments, exposures, events and merges so far are safe from a
// power failure. It needs Options.Folder, and does not wait for a node.
func (l *Client) Sync(ctx context.Context) error { return l.recorder.Sync(ctx) }

// Flush is like client.Recorder.Flush: it returns nil once the service has stored all assignments, exposures, events and merges
// so far. Call Flush before the process may be frozen, such as at the end of a serverless invocation.
func (l *Client) Flush(ctx context.Context) error {
	if err := l.FlushAssignments(ctx); err != nil {
		return err
	}
	return l.recorder.Flush(ctx)
}

// FlushAssignments returns nil once all assignments so far are stored. Call it if another process is about to request
// the same unit with different attributes.
func (l *Client) FlushAssignments(ctx context.Context) error {
	l.mu.Lock()
	queued, now := l.queued, time.Now()
	l.mu.Unlock()
	if err := l.recorder.Decisions().Flush(ctx); err != nil {
		return fmt.Errorf("store local assignments: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.written = max(l.written, queued); now.After(l.stored) {
		l.stored = now
	}
	return nil
}

// flushFor calls FlushAssignments if any of the units has a decision that is not stored yet.
func (l *Client) flushFor(ctx context.Context, units ...client.Unit) error {
	l.mu.Lock()
	hasPending := slices.ContainsFunc(units, func(u client.Unit) bool { return l.cache.get(fingerprintOf(u), u).lastDecision > l.written })
	l.mu.Unlock()
	if !hasPending {
		return nil
	}
	// ForAPage applies the client's timeout for calls that block a user's request.
	ctx, cancel := l.recorder.Decisions().ForAPage(ctx)
	defer cancel()
	return l.FlushAssignments(ctx)
}

// Definitions returns the definitions in use, without descriptions and metrics.
func (l *Client) Definitions() *experiment.Snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.view.snap
}

// Status returns the Client's current state.
func (l *Client) Status() Status {
	l.mu.Lock()
	v, offline, stored := l.view, l.offline, l.stored
	l.mu.Unlock()
	return Status{
		Version: v.snap.Version(), Age: time.Since(v.renewedAt), Alone: offline, Stored: stored, Asking: v.unheldLayers(),
		FromCache: v.fromCache, Answered: l.evaluated.Load(), Asked: l.forwarded.Load(),
		Leased: v.hasLease(time.Now()), Queue: l.recorder.Stats(),
	}
}

// Changed returns a channel that is closed when Status.Version, Status.Alone or Status.Asking next changes, or when the
// Client is closed. Call Changed before Status to avoid missing a change.
func (l *Client) Changed() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

// notifyChanged wakes the callers that wait on Changed. The caller must hold l.mu.
func (l *Client) notifyChanged() {
	if l.closed {
		return
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

// Close stores the queued data until ctx ends, and releases the lease so that no edit has to wait for it. It returns an
// error if decisions could not be stored or if any data was lost. Events and exposures that remain on disk do not count
// as lost. After Close, all requests are forwarded to the nodes.
func (l *Client) Close(ctx context.Context) error {
	l.stop()
	l.renewing.Wait()
	l.mu.Lock()
	wasClosed := l.closed
	if !wasClosed {
		l.view, l.closed = l.view.withoutHolds(), true
		l.setOffline(false)
		close(l.changed)
	}
	l.mu.Unlock()
	var err error
	if !wasClosed {
		err = l.lease.release(ctx)
	}
	return errors.Join(err, l.recorder.Close(ctx))
}

// setOffline switches between online and offline. Going offline cancels all requests to nodes. The caller must hold
// l.mu.
func (l *Client) setOffline(offline bool) {
	if l.offline == offline {
		return
	}
	if l.offline = offline; offline {
		l.cancelOnline()
	} else {
		l.onlineCtx, l.cancelOnline = context.WithCancel(context.Background())
	}
	l.notifyChanged()
}

func fingerprintOf(u client.Unit) experiment.Print { return experiment.Unit(u).Key().Print() }
