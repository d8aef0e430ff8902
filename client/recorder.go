package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

const (
	defaultQueueSize     = 10_000      // capacity of each queue
	defaultFlushInterval = time.Second // maximum time between batches
	warnedCacheSize      = 100         // property names remembered to rate-limit warnings
)

// ErrFull means that a Recorder's queue is full and cannot accept another event or exposure.
var ErrFull = errors.New("client: the recorder's queue of unsent events is full")

// RecorderOptions configures a Recorder. The zero value is valid.
type RecorderOptions struct {
	Room  int           // capacity of the event queue and of the exposure queue; defaults to 10,000
	Every time.Duration // flush interval; defaults to 1 s
	// Lost, if set, is called with events that the service rejected permanently, and with events that were neither sent
	// nor on disk when Close ran out of time. Only one goroutine calls Lost at a time, and sending pauses during the
	// call.
	Lost func(events []Event, cause error)
	// LostExposure is like Lost, for an exposure. For example, an exposure is lost if a new run started before it was
	// sent.
	LostExposure func(u Unit, experiment string, cause error)
	// Logger receives messages about lost data and delivery failures. It defaults to slog.Default().
	Logger *slog.Logger
}

// Recorder sends events and exposures in the background, so that the application never waits for them. It keeps each
// entry until the service has stored it, and retries through failovers, token errors and load balancer errors. It drops
// an entry only if the service rejects that entry's content. A Recorder is safe for concurrent use.
type Recorder struct {
	c          *Client
	o          RecorderOptions
	stop       context.CancelFunc // cancels sending
	batchReady chan struct{}      // signals that a full batch is queued
	closing    chan struct{}      // closed by Close
	done       chan struct{}      // closed when the sending goroutine has exited

	flushing        semaphore // held while decisions (assignments made by local evaluation) are being sent
	deliveryFailing bool      // a delivery failure was logged and has not ended; used only by run

	exposed    *ttlCache[exposureKey, int] // the run of each recently queued exposure
	warned     *ttlCache[string, bool]     // dropped properties that were recently logged
	clockAhead atomic.Bool                 // this host's clock is ahead, so requests include sent_at

	mu        sync.Mutex
	events    []entry
	exposures []entry
	decisions []entry   // assignments that were made by local evaluation
	adopted   time.Time // when Decisions.Flush last took over the queue files of exited processes
	spool     *spool    // the queue's copy on disk; nil if the Recorder has no directory
	closed    bool
	lost      int   // the number of entries that were dropped
	lastLoss  error // the cause of the latest loss
}

// entry is a queued event, exposure or decision. It is encoded when it is queued, so that the caller cannot modify it
// and encoding cannot fail later.
type entry struct {
	text json.RawMessage
	file *segment // the queue file that holds the entry; nil if the entry is only in memory
}

// NewRecorder returns a Recorder that sends through c until it is closed. Its queue is in memory, and is lost if the
// process exits without calling Close. OpenRecorder keeps the queue on disk.
func NewRecorder(c *Client, o RecorderOptions) *Recorder {
	r := newRecorder(c, o)
	r.start()
	return r
}

// OpenRecorder is like NewRecorder, but also keeps the queue in the directory dir, which it creates if necessary.
// Entries stay on disk until the service has stored them, even if the process crashes, and the next Recorder sends
// them. A power failure loses at most the entries of the last flush interval (RecorderOptions.Every). Processes on the
// same host may share the directory.
func OpenRecorder(c *Client, dir string, o RecorderOptions) (*Recorder, error) {
	r := newRecorder(c, o)
	var err error
	if r.spool, err = openSpool(dir, r.o.Logger); err != nil {
		return nil, fmt.Errorf("client: open the recorder's queue directory: %w", err)
	}
	r.adoptOrphans()
	r.start()
	return r, nil
}

func newRecorder(c *Client, o RecorderOptions) *Recorder {
	if o.Room <= 0 {
		o.Room = defaultQueueSize
	}
	if o.Every <= 0 {
		o.Every = defaultFlushInterval
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return &Recorder{
		c: c, o: o, batchReady: make(chan struct{}, 1), closing: make(chan struct{}), done: make(chan struct{}), flushing: make(semaphore, 1),
		exposed: newTTLCache[exposureKey, int](c.exposures.size, exposureTTL), warned: newTTLCache[string, bool](warnedCacheSize, time.Hour),
	}
}

// Record queues an event and returns immediately. It fills in a missing ID, sets a missing time to now, and drops
// invalid properties. It returns an *experiment.InvalidError for an event that the service would reject, and ErrFull if
// the queue is full.
func (r *Recorder) Record(e Event) error {
	now := time.Now().UTC()
	if e.ID == "" {
		e.ID = newID()
	}
	if e.OccurredAt.IsZero() {
		e.OccurredAt = now
	}
	e.OccurredAt = e.OccurredAt.UTC()
	var dropped []*experiment.InvalidError
	e.Properties, dropped = experiment.AdmitProperties(e.Properties)
	if err := checkEvent(e, now); err != nil {
		return fmt.Errorf("client: record an event: %w", err)
	}
	for _, bad := range dropped {
		if _, alreadyWarned := r.warned.get(bad.Field); !alreadyWarned {
			r.warned.put(bad.Field, true)
			r.o.Logger.Warn("xpd: dropping an invalid event property; the events are sent without the property", "type", e.Type, "error", bad)
		}
	}
	return r.enqueue(&r.events, kindEvent, e)
}

// checkEvent validates e locally, with the rules that the service applies.
func checkEvent(e Event, now time.Time) error {
	id, err := experiment.ParseEventID(e.ID)
	if err != nil {
		return err
	}
	unit, err := experiment.AdmitUnit(e.Unit.Type, e.Unit.ID)
	if err != nil {
		return err
	}
	return experiment.Event{
		ID: id, Unit: unit, Type: e.Type, OccurredAt: e.OccurredAt, Value: e.Value,
		ItemsTotal: e.ItemsTotal, Discounts: e.Discounts, Currency: e.Currency, Order: e.OrderID,
	}.Validate(now)
}

// Expose queues an exposure of u to the given treatments at the current time, and returns immediately. It is safe to
// pass every Treatment on every request: Expose skips recently queued exposures, and treatments that are not
// assignments, such as the Treatment that is returned with an error. It returns the same errors as Record.
func (r *Recorder) Expose(u Unit, treatments ...Treatment) error {
	s := wire.ExposuresRequest{Unit: u, At: time.Now().UTC()}
	runs := map[string]int{}
	for _, t := range treatments {
		if run, ok := r.exposed.get(exposureKey{u, t.Experiment}); t.Reason == experiment.ReasonAssigned && (!ok || run != t.Run) {
			s.Experiments, runs[t.Experiment] = append(s.Experiments, t.Experiment), t.Run
		}
	}
	if len(runs) == 0 {
		return nil
	}
	if _, err := experiment.AdmitUnit(u.Type, u.ID); err != nil {
		return fmt.Errorf("client: record an exposure: %w", err)
	}
	if err := r.enqueue(&r.exposures, kindExposure, s); err != nil {
		return err
	}
	for key, run := range runs {
		r.exposed.put(exposureKey{u, key}, run)
	}
	return nil
}

func (r *Recorder) enqueue(queue *[]entry, kind string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("client: record an %s: %w", kind, err)
	}
	return r.enqueueJSON(queue, kind, text)
}

// enqueueJSON appends an entry to queue and, if the Recorder has a directory, writes the entry to disk. kind is kindEvent,
// kindExposure or kindDecision. It wakes the sending goroutine once a full batch is queued, and returns ErrFull if queue is full.
func (r *Recorder) enqueueJSON(queue *[]entry, kind string, text []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return errors.New("client: the recorder is closed")
	}
	if len(*queue) >= r.o.Room {
		return ErrFull
	}
	e := entry{text: text}
	if r.spool != nil {
		e.file = r.spool.write(kind, text)
	}
	if *queue = append(*queue, e); len(*queue) >= recorderBatch {
		select {
		case r.batchReady <- struct{}{}:
		default: // a signal is already pending
		}
	}
	return nil
}

// Waiting returns the number of queued events, exposures and decisions that the service has not stored yet.
func (r *Recorder) Waiting() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.events) + len(r.exposures) + len(r.decisions)
}

// Close sends the queued entries until ctx ends, and then stops the Recorder. It returns an error if any entry was lost
// since the Recorder was created. Entries that remain on disk do not count as lost.
func (r *Recorder) Close(ctx context.Context) error {
	r.mu.Lock()
	if !r.closed {
		r.closed = true
		close(r.closing)
	}
	r.mu.Unlock()
	select {
	case <-r.done:
	case <-ctx.Done():
		r.stop()
		<-r.done
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lost == 0 {
		return nil
	}
	return fmt.Errorf("client: %d events or exposures were not stored; last error: %w", r.lost, r.lastLoss)
}

// newID returns a random UUID.
func newID() string {
	var b [16]byte
	_, _ = rand.Read(b[:])                      // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80 // version 4 and the variant of RFC 9562
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
