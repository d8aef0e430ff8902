// Package results keeps long computations from blocking requests. A computation continues after its request has ended, and all
// requests for the same result share one computation. A large result is stored in PostgreSQL, is returned at once from then
// on, and is refreshed in the background.
package results

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/refresh"
)

// Job describes a result and how to compute it.
type Job struct {
	Request json.RawMessage // identifies the result, and is enough to describe the job again
	Run     int32           // the ID of the run, or 0
	Basis   string          // a hash of the definitions; a stored result with another basis is ignored
	Compute func(ctx context.Context, t *Tracker) (Outcome, error)

	isOverdue bool // see refresh.Decision
}

// Hash returns a short text that identifies some data.
func Hash(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:16])
}

func (j Job) key() string { return Hash(j.Request) }

// id identifies the request together with its definitions.
func (j Job) id() string { return j.key() + j.Basis }

// Outcome is the result of a computation.
type Outcome struct {
	Value any // is stored as JSON
	// RefreshAfter is the lowest age at which live traffic makes the stored value due. It is 0 for a value that is cheap enough to
	// compute for each request.
	RefreshAfter time.Duration
	Inputs       []inputs.Input // as observed in the computation's first snapshot
	Facts        refresh.Facts
}

// Origin says how current a result is.
type Origin struct {
	IsStored bool // unless this is set, the result includes everything that was committed before the request
	// IsUnchanged marks a result that was computed earlier, but whose inputs have not changed. The caller should advance its watermark
	// to the time of the request. IsStored is then false.
	IsUnchanged bool
	Inputs      []inputs.Input
	NewerDataAt time.Time // the latest change of the inputs that the result lacks, or zero
}

// ComputingError means that a request has stopped waiting for a computation, which continues.
type ComputingError struct{ Progress content.Progress }

func (e *ComputingError) Error() string {
	return "the result is still being computed: " + e.Progress.Text()
}

// Unwrap makes the error a timeout for callers that do not know this type.
func (*ComputingError) Unwrap() error { return context.DeadlineExceeded }

// Problem implements problem.Classified.
func (e *ComputingError) Problem() (slug, detail, field string) {
	return "computing", e.Progress.Text() + "; the computation continues, so repeat the request to get the result", ""
}

// Store runs computations and stores their results. Its methods may be called concurrently.
type Store struct {
	reader pgtx.Reader
	writer pgtx.Writer // nil disables stored results

	mu      sync.Mutex
	running map[string]*computation // by key and basis; nil unless the Store is started
	workers sync.WaitGroup

	monitored monitoredResults
}

// New returns a Store. writer may be nil.
func New(reader pgtx.Reader, writer pgtx.Writer) *Store {
	return &Store{reader: reader, writer: writer}
}

// Start lets computations outlive their requests, until stop cancels them. Before Start, each request computes its own result.
func (s *Store) Start() (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = map[string]*computation{}
	return func() {
		s.mu.Lock()
		for _, c := range s.running {
			c.cancel()
		}
		s.running = nil
		s.mu.Unlock()
		s.workers.Wait()
	}
}

// Wait says how long a request waits, and for what.
type Wait struct {
	Timeout time.Duration
	// Recompute accepts only a computation that starts after the request. Once such a request has stopped waiting for a large
	// result, further requests count as its repetitions and accept that computation.
	Recompute bool
	// OnlyNew does not wait for a computation that is already older than Timeout.
	OnlyNew bool
	// IsMonitor marks the periodic request of a guardrail or an alert, which does not count as a view of the result.
	IsMonitor bool
}

// Get returns the job's stored result, or else computes the result. If the wait ends first, the error is a *ComputingError.
func Get[T any](ctx context.Context, s *Store, job Job, wait Wait) (out T, origin Origin, err error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Timeout)
	defer cancel()
	r := request{Store: s, job: job, wait: wait, arrived: time.Now()}
	for {
		value, origin, err := r.try(ctx)
		if text, ok := value.(json.RawMessage); ok {
			err = json.Unmarshal(text, &out)
		} else {
			out, _ = value.(T)
		}
		if value != nil || err != nil {
			return out, origin, err
		}
	}
}

type request struct {
	*Store

	job     Job
	wait    Wait
	arrived time.Time
	awaited *content.Progress // of another node's computation for which the request has waited
}

// try returns the result or its JSON form, or nil if the caller should try again.
func (r *request) try(ctx context.Context) (value any, origin Origin, err error) {
	row, err := r.load(ctx, r.job)
	switch {
	case errors.Is(err, context.DeadlineExceeded) && r.awaited != nil:
		return nil, Origin{}, &ComputingError{*r.awaited}
	case err != nil:
		return nil, Origin{}, err
	case r.wait.Recompute && !row.expectsRepeat() && r.awaited == nil:
	case row.Result != nil && (!r.wait.Recompute || !row.expectsRepeat()):
		r.markRequested(ctx, row)
		return row.Result, row.origin(), nil
	case row.Progress != nil && r.find(r.job) == nil: // Another node computes the result.
		r.awaited = &row.Progress.Progress
		const pollInterval = 250 * time.Millisecond
		pause, cancel := context.WithTimeout(context.WithoutCancel(ctx), pollInterval)
		defer cancel()
		return nil, Origin{}, r.await(ctx, pause.Done(), func() content.Progress { return row.Progress.Progress })
	case r.wait.IsMonitor:
		if text := r.monitored.get(r.job, row.Changes); text != nil {
			return text, Origin{IsUnchanged: true}, nil
		}
	}
	return r.computeHere(ctx)
}

// computeHere is like try, but starts or joins a computation on this node.
func (r *request) computeHere(ctx context.Context) (value any, origin Origin, err error) {
	c, isOwn, err := r.start(ctx, r.job)
	if err != nil {
		return nil, Origin{}, err
	}
	if c == nil {
		outcome, _, err := r.compute(ctx, r.job, newTracker())
		return outcome.Value, Origin{Inputs: outcome.Inputs}, err
	}
	isLater, isRepeat := c.tracker.started.Before(r.arrived), c.tracker.expectsRepeat.Load()
	if err := r.await(ctx, c.done, c.tracker.progress); err != nil {
		if r.wait.Recompute && !r.wait.OnlyNew && !isLater { // Only a client repeats its request.
			c.tracker.expectsRepeat.Store(true)
		}
		return nil, Origin{}, err
	}
	switch {
	case isLater && !c.servesLaterRequest(isRepeat):
		return nil, Origin{}, nil
	case c.err != nil:
		return nil, Origin{}, c.err
	case isOwn:
		if r.wait.IsMonitor && c.outcome.RefreshAfter == 0 {
			r.monitored.put(r.job, c)
		}
		return c.outcome.Value, Origin{Inputs: c.outcome.Inputs}, nil
	case isLater && len(c.outcome.Inputs) > 0:
		return r.reuse(ctx, c)
	}
	return c.text, Origin{IsStored: isLater, Inputs: c.outcome.Inputs}, nil // Each caller may change its own copy.
}

// reuse is like try, but returns the result of a finished computation that started before the request.
func (r *request) reuse(ctx context.Context, c *computation) (value any, origin Origin, err error) {
	found := row{Inputs: c.outcome.Inputs}
	err = r.reader.Read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, `SELECT changed_at, is_erased FROM missed_changes($1::jsonb)`, found.Inputs).Scan(&found.ChangedAt, &found.IsErased)
	})
	if err != nil || found.IsErased {
		return nil, Origin{}, err
	}
	return c.text, found.origin(), nil
}

func (r *request) await(ctx context.Context, done <-chan struct{}, progress func() content.Progress) error {
	if !r.wait.OnlyNew || progress().Seconds < r.wait.Timeout.Seconds() {
		select {
		case <-done:
			return nil
		case <-ctx.Done():
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return &ComputingError{progress()}
}

// State describes a result without computing it.
type State struct {
	IsStored      bool
	RunHasResults bool
	Progress      *content.Progress // nil unless a node computes the result
}

// State returns the state of the job's result.
func (s *Store) State(ctx context.Context, job Job) (State, error) {
	row, err := s.load(ctx, job)
	out := State{IsStored: row.Result != nil, RunHasResults: row.RunHasResults}
	if c := s.find(job); c != nil {
		out.Progress = new(c.tracker.progress())
	} else if row.Progress != nil {
		out.Progress = &row.Progress.Progress
	}
	return out, err
}
