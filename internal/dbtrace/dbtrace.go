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
	StepLocal           Step = iota // running in this process
	StepAwaitPrimary                // waiting for a primary that accepts clients
	StepAwaitConnection             // waiting for a connection to the primary
	StepDatabase                    // using a connection
)

// Span is the trace of one named database operation. A nil pointer represents an untraced operation.
type Span struct {
	Name string

	step      atomic.Int32
	connected atomic.Pointer[time.Time]
}

type key struct{}

// WithSpan returns a context whose database operations are attributed to e.
func WithSpan(ctx context.Context, e *Span) context.Context { return context.WithValue(ctx, key{}, e) }

// SpanOf returns the span of ctx, or nil.
func SpanOf(ctx context.Context) *Span {
	e, _ := ctx.Value(key{}).(*Span)
	return e
}

// SetStep records that e has entered step s. It does nothing if e is nil.
func (e *Span) SetStep(s Step) {
	if e == nil {
		return
	}
	e.step.Store(int32(s))
	if s == StepDatabase {
		e.connected.Store(new(time.Now()))
	}
}

// ConnectedAt returns when e last acquired a connection, or since if that is later.
func (e *Span) ConnectedAt(since time.Time) time.Time {
	if at := e.connected.Load(); at != nil && at.After(since) {
		return *at
	}
	return since
}

// Step returns the current step of e.
func (e *Span) Step() Step { return Step(e.step.Load()) }
