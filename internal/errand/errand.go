// Package errand lets work for the database say what it is for, and the pools say how far it is,
// so that somebody who looks on can tell where requests wait. While nobody looks, a step
// costs a store or two.
package errand

import (
	"context"
	"sync/atomic"
	"time"
)

// Step is how far an errand is.
type Step int32

// Steps.
const (
	Here       Step = iota // in this process
	Primary                // waits for a primary that takes it
	Connection             // waits for a connection to it
	Database               // has one
)

// Errand is work under a name. Nil is work that nobody has named.
type Errand struct {
	Name string

	step      atomic.Int32
	connected atomic.Pointer[time.Time]
}

type key struct{}

// With returns a context whose work for the database is that of e.
func With(ctx context.Context, e *Errand) context.Context { return context.WithValue(ctx, key{}, e) }

// Of returns the errand of ctx, or nil.
func Of(ctx context.Context) *Errand {
	e, _ := ctx.Value(key{}).(*Errand)
	return e
}

// Reach says how far e is now.
func (e *Errand) Reach(s Step) {
	if e == nil {
		return
	}
	e.step.Store(int32(s))
	if s == Database {
		e.connected.Store(new(time.Now()))
	}
}

// Connected returns when e got its last connection, and since if that was before.
func (e *Errand) Connected(since time.Time) time.Time {
	if at := e.connected.Load(); at != nil && at.After(since) {
		return *at
	}
	return since
}

// Step returns how far e is.
func (e *Errand) Step() Step { return Step(e.step.Load()) }
