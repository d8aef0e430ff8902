// Package dbtrace traces database operations, to show where requests wait. The caller creates a span that names the
// operation, and the connection pools record its current step. Recording a step costs only one or two atomic stores.
package dbtrace

import (
	"context"
	"sync/atomic"
	"time"
)

// Step is the current phase of an operation.
type Step int32

// Steps.
const (
	Here       Step = iota // running in this process
	Primary                // waiting for a primary that accepts clients
	Connection             // waiting for a connection to the primary
	Database               // using a connection
)

// Errand is the trace of one named database operation. A nil pointer represents an untraced operation.
type Errand struct {
	Name string

	step      atomic.Int32
	connected atomic.Pointer[time.Time]
}

type key struct{}

// With returns a context whose database operations are attributed to e.
func With(ctx context.Context, e *Errand) context.Context { return context.WithValue(ctx, key{}, e) }

// Of returns the span of ctx, or nil.
func Of(ctx context.Context) *Errand {
	e, _ := ctx.Value(key{}).(*Errand)
	return e
}

// Reach records that e has entered step s. It does nothing if e is nil.
func (e *Errand) Reach(s Step) {
	if e == nil {
		return
	}
	e.step.Store(int32(s))
	if s == Database {
		e.connected.Store(new(time.Now()))
	}
}

// Connected returns when e last acquired a connection, or since if that is later.
func (e *Errand) Connected(since time.Time) time.Time {
	if at := e.connected.Load(); at != nil && at.After(since) {
		return *at
	}
	return since
}

// Step returns the current step of e.
func (e *Errand) Step() Step { return Step(e.step.Load()) }
