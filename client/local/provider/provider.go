// Package provider is package local for OpenFeature's Go SDK: flags are decided in the shop's own
// process, and are those that nodes answer by OFREP.
//
//	err := openfeature.SetProviderAndWait(provider.New(xpd, local.Options{Folder: "/var/lib/shop/xpd"}))
//	defer openfeature.Shutdown()
//
// Evaluating a flag confirms the exposure, unless the context has "xpd.exposure": false.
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
	name     = "xpd"
	patience = 10 * time.Second // to start and to end, where the caller's context has no deadline
	pause    = time.Second      // between two tries to start
)

// Provider is for openfeature.SetProvider. It is safe for concurrent use.
type Provider struct {
	c      *client.Client
	o      local.Options
	events chan openfeature.Event
	local  atomic.Pointer[local.Client]

	early early

	mu  sync.Mutex
	run *run // nil before Init and after Shutdown
}

var (
	_ openfeature.FeatureProvider          = (*Provider)(nil)
	_ openfeature.ContextAwareStateHandler = (*Provider)(nil)
	_ openfeature.EventHandler             = (*Provider)(nil)
	_ openfeature.Tracker                  = (*Provider)(nil)
)

// run is the time from Init to Shutdown.
type run struct {
	stop    context.CancelFunc
	settled chan struct{} // closed once the first try has ended
	first   error         // of that try
	done    chan struct{}
}

// New returns a Provider that takes its definitions from c once the SDK starts it.
func New(c *client.Client, o local.Options) *Provider {
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return &Provider{c: c, o: o, events: make(chan openfeature.Event)}
}

// Client returns what decides, for all that OpenFeature has no call for, such as Alias. It is nil
// until the Provider is ready, and after Shutdown.
func (p *Provider) Client() *local.Client { return p.local.Load() }

// Metadata is for the SDK.
func (*Provider) Metadata() openfeature.Metadata { return openfeature.Metadata{Name: name} }

// Hooks is for the SDK.
func (*Provider) Hooks() []openfeature.Hook { return nil }

// EventChannel tells the SDK of edits, that the lease has ended (stale), and that there is one again (ready).
func (p *Provider) EventChannel() <-chan openfeature.Event { return p.events }

// Init is InitWithContext without one.
func (p *Provider) Init(e openfeature.EvaluationContext) error {
	return p.InitWithContext(context.Background(), e)
}

// InitWithContext waits for the definitions, for 10 s unless ctx has a deadline. After an error
// the Provider goes on trying, and flags have their defaults until it says that it is ready.
func (p *Provider) InitWithContext(ctx context.Context, _ openfeature.EvaluationContext) error {
	p.mu.Lock()
	r := p.run
	if r == nil {
		life, stop := context.WithCancel(context.WithoutCancel(ctx))
		r = &run{stop: stop, settled: make(chan struct{}), done: make(chan struct{})}
		p.run = r
		go p.live(life, ctx, r)
	}
	p.mu.Unlock()
	if <-r.settled; p.Client() == nil {
		return fmt.Errorf("xpd: flags have their defaults until there are definitions: %w", r.first)
	}
	return nil
}

// live has a client made, and tells of its changes until ctx ends. The first try ends with start.
func (p *Provider) live(ctx, start context.Context, r *run) {
	defer close(r.done)
	first, cancel := bounded(start)
	unhook := context.AfterFunc(ctx, cancel)
	l, err := p.open(first)
	unhook()
	cancel()
	var known local.Status
	if err == nil {
		known = l.Status() // before Init returns, so that no later edit goes untold
	}
	r.first = err
	close(r.settled)
	for err != nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		if l, err = p.open(ctx); err == nil {
			known = l.Status()
			p.tell(ctx, openfeature.ProviderReady, "")
		}
	}
	p.follow(ctx, l, known)
}

func (p *Provider) open(ctx context.Context) (*local.Client, error) {
	l, err := local.NewWith(ctx, p.c, p.o)
	if err == nil {
		p.local.Store(l)
		p.catchUp(ctx)
	}
	return l, err
}

func (p *Provider) follow(ctx context.Context, l *local.Client, known local.Status) {
	for {
		changed := l.Changed()
		now := l.Status()
		switch {
		case now.Alone && !known.Alone:
			p.tell(ctx, openfeature.ProviderStale, fmt.Sprintf("no node has answered for %s: only units that this process knows get their treatments", now.Age.Round(time.Second)))
		case known.Alone && !now.Alone:
			p.tell(ctx, openfeature.ProviderReady, "")
		}
		if now.Version != known.Version {
			p.tell(ctx, openfeature.ProviderConfigChange, fmt.Sprintf("definitions of version %d", now.Version))
		}
		known = now
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// tell may wait for an SDK that does not listen. Decisions do not wait for it.
func (p *Provider) tell(ctx context.Context, what openfeature.EventType, message string) {
	e := openfeature.Event{ProviderName: name, EventType: what}
	e.Message = message
	select {
	case p.events <- e:
	case <-ctx.Done():
	}
}

// Shutdown is ShutdownWithContext without one. It logs what that returns.
func (p *Provider) Shutdown() {
	if err := p.ShutdownWithContext(context.Background()); err != nil {
		p.o.Logger.Error("xpd: not all was written", "error", err)
	}
}

// ShutdownWithContext writes what waits, for 10 s unless ctx has a deadline, and gives the lease back.
func (p *Provider) ShutdownWithContext(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.run == nil {
		return nil
	}
	p.run.stop()
	<-p.run.done
	p.run = nil
	p.catchUp(ctx)
	l := p.local.Swap(nil)
	if l == nil {
		return nil
	}
	ctx, cancel := bounded(ctx)
	defer cancel()
	return l.Close(ctx)
}

func bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, has := ctx.Deadline(); has {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, patience)
}

var errNotReady = errors.New("there are no definitions yet")
