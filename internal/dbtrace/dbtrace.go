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
	connected atomic.Pointer[time.Time] // when the span last entered StepDatabase; nil before that
}

type spanKey struct{}

// WithSpan returns a context whose database operations are attributed to span.
func WithSpan(ctx context.Context, span *Span) context.Context {
	return context.WithValue(ctx, spanKey{}, span)
}

// SpanOf returns the span of ctx, or nil.
func SpanOf(ctx context.Context) *Span {
	span, _ := ctx.Value(spanKey{}).(*Span)
	return span
}

// SetStep records that span has entered step s. It does nothing if span is nil.
func (span *Span) SetStep(s Step) {
	if span == nil {
		return
	}
	span.step.Store(int32(s))
	if s == StepDatabase {
		span.connected.Store(new(time.Now()))
	}
}

// ConnectedAt returns when span last acquired a connection, or since if that is later.
func (span *Span) ConnectedAt(since time.Time) time.Time {
	if at := span.connected.Load(); at != nil && at.After(since) {
		return *at
	}
	return since
}

// Step returns the current step of span.
func (span *Span) Step() Step { return Step(span.step.Load()) }
