// Package provider is a provider for OpenFeature's Go SDK, based on package local. It evaluates flags inside the
// application's process, with the same results as the nodes' OFREP endpoints.
//
//	err := openfeature.SetProviderAndWait(provider.New(xpd, local.Options{Folder: "/var/lib/shop/xpd"}))
//	defer openfeature.Shutdown()
//
// Evaluating a flag records an exposure, unless the evaluation context has "xpd.exposure": false.
package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/open-feature/go-sdk/openfeature"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
)

const (
	name           = "xpd"
	defaultTimeout = 10 * time.Second // for Init and Shutdown, if the caller's context has no deadline
	retryDelay     = time.Second      // between attempts to start
)

// Provider is an OpenFeature provider. Pass it to openfeature.SetProvider. It is safe for concurrent use.
type Provider struct {
	c      *client.Client
	o      local.Options
	events chan openfeature.Event
	local  atomic.Pointer[local.Client]

	buffered eventBuffer   // events that were tracked before the definitions arrived
	dropped  atomic.Uint64 // see Dropped

	mu  sync.Mutex
	run *lifecycle // nil before Init and after Shutdown
}

var (
	_ openfeature.FeatureProvider          = (*Provider)(nil)
	_ openfeature.ContextAwareStateHandler = (*Provider)(nil)
	_ openfeature.EventHandler             = (*Provider)(nil)
	_ openfeature.Tracker                  = (*Provider)(nil)
)

// lifecycle tracks the background goroutine that runs from Init to Shutdown.
type lifecycle struct {
	stop      context.CancelFunc
	attempted chan struct{} // closed once the first attempt to start has ended
	firstErr  error         // the error of that attempt
	done      chan struct{} // closed when the goroutine has exited
}

// New returns a Provider that loads its definitions through c when the SDK initializes it.
func New(c *client.Client, o local.Options) *Provider {
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return &Provider{c: c, o: o, events: make(chan openfeature.Event)}
}

// Client returns the underlying local.Client, for operations that OpenFeature lacks, such as Alias. It returns nil
// before the Provider is ready and after Shutdown.
func (p *Provider) Client() *local.Client { return p.local.Load() }

// Flush is like local.Client.Flush: it returns nil once the service has stored all assignments, exposures and tracked
// events so far. It returns an error if the Provider is not ready.
func (p *Provider) Flush(ctx context.Context) error {
	l := p.Client()
	if l == nil {
		return fmt.Errorf("xpd: flush: %w", errNotReady)
	}
	return l.Flush(ctx)
}

// Dropped returns the number of exposures and tracked events that the Provider could not queue, because the queue was full
// or the event was invalid. The Status of Client counts the losses of entries that were queued.
func (p *Provider) Dropped() uint64 { return p.dropped.Load() }

// reportDropped counts and logs the failure to queue an exposure or an event of the given type, unless err is nil.
func (p *Provider) reportDropped(ctx context.Context, eventType string, err error) {
	if err == nil {
		return
	}
	p.dropped.Add(1)
	if !errors.Is(err, client.ErrFull) { // the recorder logs a full queue, without flooding the log
		p.o.Logger.ErrorContext(ctx, "xpd: an event was lost", "type", eventType, "error", err)
	}
}

// Metadata implements openfeature.FeatureProvider.
func (*Provider) Metadata() openfeature.Metadata { return openfeature.Metadata{Name: name} }

// Hooks implements openfeature.FeatureProvider. The Provider has no hooks.
func (*Provider) Hooks() []openfeature.Hook { return nil }

// EventChannel implements openfeature.EventHandler. The Provider emits a configuration change after an edit, a stale
// event when it goes offline, and a ready event when it is online again.
func (p *Provider) EventChannel() <-chan openfeature.Event { return p.events }

// Init calls InitWithContext with a background context.
func (p *Provider) Init(e openfeature.EvaluationContext) error {
	return p.InitWithContext(context.Background(), e)
}

// InitWithContext waits for the definitions until the deadline of ctx, or for 10 s if ctx has none. After an error, the
// Provider keeps trying in the background. Flags have their default values until the Provider emits a ready event.
// If local.Options.Folder has cached definitions, the Provider starts without a node, and reports that it is stale.
func (p *Provider) InitWithContext(ctx context.Context, _ openfeature.EvaluationContext) error {
	p.mu.Lock()
	r := p.run
	if r == nil {
		runCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
		r = &lifecycle{stop: stop, attempted: make(chan struct{}), done: make(chan struct{})}
		p.run = r
		go p.runLifecycle(runCtx, ctx, r)
	}
	p.mu.Unlock()
	if <-r.attempted; p.Client() == nil {
		return fmt.Errorf("xpd: could not load the flag definitions; flags have their default values until the definitions are loaded: %w", r.firstErr)
	}
	return nil
}

// runLifecycle creates the local.Client, retrying as necessary, and then emits its changes until ctx ends. The context
// start limits the first attempt.
func (p *Provider) runLifecycle(ctx, start context.Context, r *lifecycle) {
	defer close(r.done)
	first, cancel := withDefaultTimeout(start)
	unhook := context.AfterFunc(ctx, cancel)
	l, err := p.openClient(first)
	unhook()
	cancel()
	var previous local.Status
	if err == nil {
		previous = l.Status() // read before Init returns, so that every later edit emits an event
	}
	previous.Alone = false // a start from cached definitions emits a stale event
	r.firstErr = err
	close(r.attempted)
	for err != nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(retryDelay):
		}
		if l, err = p.openClient(ctx); err == nil {
			previous = l.Status()
			previous.Alone = false
			p.emit(ctx, openfeature.ProviderReady, "")
		}
	}
	p.watchStatus(ctx, l, previous)
}

// openClient creates the local.Client. On success, it makes the Provider ready and records the buffered events.
func (p *Provider) openClient(ctx context.Context) (*local.Client, error) {
	l, err := local.NewWith(ctx, p.c, p.o)
	if err == nil {
		p.local.Store(l)
		p.flushBufferedEvents(ctx)
	}
	return l, err
}

// watchStatus emits an event for each change of the status of l, compared with previous, until ctx ends. Status.Alone
// means that l is offline.
func (p *Provider) watchStatus(ctx context.Context, l *local.Client, previous local.Status) {
	for {
		changed := l.Changed()
		now := l.Status()
		switch {
		case now.Alone && !previous.Alone:
			p.emit(ctx, openfeature.ProviderStale, fmt.Sprintf("no node has responded for %s: only cached units get their treatments", now.Age.Round(time.Second)))
		case previous.Alone && !now.Alone:
			p.emit(ctx, openfeature.ProviderReady, "")
		}
		if now.Version != previous.Version {
			p.emit(ctx, openfeature.ProviderConfigChange, fmt.Sprintf("the definitions have changed to version %d", now.Version))
		}
		previous = now
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// emit sends an event to the SDK. It blocks if the SDK is not listening, which does not affect evaluations.
func (p *Provider) emit(ctx context.Context, eventType openfeature.EventType, message string) {
	e := openfeature.Event{ProviderName: name, EventType: eventType}
	e.Message = message
	select {
	case p.events <- e:
	case <-ctx.Done():
	}
}

// Shutdown calls ShutdownWithContext with a background context, and logs any error.
func (p *Provider) Shutdown() {
	if err := p.ShutdownWithContext(context.Background()); err != nil {
		p.o.Logger.Error("xpd: could not store all queued data during shutdown", "error", err)
	}
}

// ShutdownWithContext flushes queued data and releases the lease. It waits until the deadline of ctx, or for 10 s if
// ctx has none. It returns an error if queued data was lost, or if a full queue has refused exposures or events.
func (p *Provider) ShutdownWithContext(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.run == nil {
		return nil
	}
	p.run.stop()
	<-p.run.done
	p.run = nil
	p.flushBufferedEvents(ctx)
	l := p.local.Swap(nil)
	if l == nil {
		return nil
	}
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	err := l.Close(ctx)
	if refused := l.Status().Queue.Refused; refused > 0 {
		err = errors.Join(err, fmt.Errorf("xpd: %d exposures or events were dropped: %w", refused, client.ErrFull))
	}
	return err
}

func withDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, has := ctx.Deadline(); has {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, defaultTimeout)
}

var errNotReady = errors.New("the flag definitions are not loaded yet")
