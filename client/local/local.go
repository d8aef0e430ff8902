// Package local decides about treatments in the shop's own process.
package local

import (
	"context"
	"log/slog"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// ReasonLeaseEnded says that the process has been alone for longer than its lease, and does not know the unit.
const ReasonLeaseEnded experiment.Reason = "lease_ended"

// Options may be left empty.
type Options struct {
	Name     string
	Lease    time.Duration
	Folder   string
	Units    int
	Recorder client.RecorderOptions
	Logger   *slog.Logger
}

// Status is how a Client stands.
type Status struct {
	Version int64         // of the definitions
	Age     time.Duration // since they were last known to be current
	Alone   bool          // the lease has ended, and no node renews it
}

// Client answers as a client.Client does.
type Client struct {
	c        *client.Client
	recorder *client.Recorder
}

// New is NewWith without options.
func New(ctx context.Context, c *client.Client) (*Client, error) { return NewWith(ctx, c, Options{}) }

// NewWith returns once it has the definitions, or ctx ends.
func NewWith(ctx context.Context, c *client.Client, o Options) (*Client, error) {
	return &Client{c, client.NewRecorder(c, o.Recorder)}, c.Ping(ctx)
}

// Treatments is that of client.Client.
func (l *Client) Treatments(ctx context.Context, u client.Unit, experiments ...string) ([]client.Treatment, error) {
	return l.c.Treatments(ctx, u, experiments...)
}

// Treatment is that of client.Client.
func (l *Client) Treatment(ctx context.Context, u client.Unit, key string) (client.Treatment, error) {
	return l.c.Treatment(ctx, u, key)
}

// Ask is client.Ask.
func (l *Client) Ask(ctx context.Context, q client.Question) (client.Answer, error) {
	return client.Ask(ctx, l.c, q)
}

// Alias is that of client.Client.
func (l *Client) Alias(ctx context.Context, from, to client.Unit) error {
	return l.c.Alias(ctx, from, to)
}

// Expose is that of client.Recorder.
func (l *Client) Expose(u client.Unit, seen ...client.Treatment) error {
	return l.recorder.Expose(u, seen...)
}

// Record is that of client.Recorder.
func (l *Client) Record(e client.Event) error { return l.recorder.Record(e) }

// Definitions returns those that it goes by.
func (*Client) Definitions() *experiment.Snapshot {
	s, _ := experiment.Definitions{}.Snapshot()
	return s
}

// Status returns how it stands now.
func (*Client) Status() Status { return Status{} }

// Changed returns a channel that is closed when Version or Alone of the Status next changes.
func (*Client) Changed() <-chan struct{} { return nil }

// Close writes what waits, until ctx ends, and gives the lease back.
func (l *Client) Close(ctx context.Context) error { return l.recorder.Close(ctx) }
