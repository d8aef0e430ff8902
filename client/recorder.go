package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/eventfields"
)

const (
	defaultQueueSize     = 10_000      // capacity of each queue in memory
	defaultSpoolBytes    = 1 << 30     // capacity of the queues on disk
	defaultFlushInterval = time.Second // maximum time between batches
	warnedCacheSize      = 100         // property names and messages remembered to rate-limit the log
)

// ErrFull means that a Recorder's queue is full and cannot accept another event, exposure or merge. The limits are
// RecorderOptions.MaxSpoolBytes on disk and RecorderOptions.Room in memory.
var ErrFull = errors.New("client: the recorder's queue of unsent events is full")

var errClosed = errors.New("client: the recorder is closed")

// RecorderOptions configures a Recorder. The zero value is valid.
type RecorderOptions struct {
	// Room is the number of events, of exposures and of merges that can each be queued in memory. It defaults to 10,000. A
	// Recorder with a spool directory uses memory only while it cannot write to the directory.
	Room int
	// MaxSpoolBytes limits the size of this Recorder's files in the spool directory. It defaults to 1 GiB.
	MaxSpoolBytes int64
	// Every is the flush interval. It defaults to 1 s.
	Every time.Duration
	// Lost, if set, is called with events that the service rejected permanently, and with events that were neither sent
	// nor on disk when Close ran out of time. Only one goroutine calls Lost at a time, and sending pauses during the
	// call.
	Lost func(events []Event, cause error)
	// LostExposure is like Lost, for an exposure. For example, an exposure is lost if the unit was erased before the
	// exposure was sent.
	LostExposure func(u Unit, experiment string, cause error)
	// Logger receives messages about lost data and delivery failures. It defaults to slog.Default().
	Logger *slog.Logger
}

// Recorder sends events, exposures and merges in the background, so that the application never waits for them. It keeps each
// entry until the service has stored it, and retries through failovers, token errors and load balancer errors. It drops
// an entry only if the service rejects that entry's content. A Recorder is safe for concurrent use.
type Recorder struct {
	c          *Client
	o          RecorderOptions
	stop       context.CancelFunc // cancels sending
	batchReady chan struct{}      // signals that a full batch is queued, or that Flush is waiting
	closing    chan struct{}      // closed by Close
	done       chan struct{}      // closed when the sending goroutine has exited

	flushing        semaphore // held while decisions (assignments made by local evaluation) are being sent
	deliveryFailing bool      // a delivery failure was logged and has not ended; used only by run

	exposed *ttlCache[exposureKey, queuedExposure]
	warned  *ttlCache[string, bool] // dropped properties that were recently logged
	log     limitedLog
	spool   *spool // nil if the Recorder has no directory

	stamps stampClock

	clockAhead     atomic.Bool // the service has rejected a time as being in the future, so requests include sent_at
	sentAtRejected atomic.Bool // a node is too old to accept sent_at
	clockLogged    atomic.Bool // the wrong clock was logged

	mu          sync.Mutex
	events      queue
	exposures   queue
	merges      queue
	decisions   queue         // assignments that were made by local evaluation
	progress    chan struct{} // closed and replaced whenever entries leave a queue
	adopted     time.Time     // when Decisions.Flush last took over the queue files of exited processes
	closed      bool
	refused     uint64 // the number of events, exposures and merges for which the queue was full
	lost        uint64 // the number of queued entries that were dropped
	lastLoss    error  // the cause of the latest loss
	lastFailure error  // the cause of the current delivery failure, if any

	mergeConflicts uint64 // see RecorderStats
}

// limitedLog logs each message at most once a minute, for failures that repeat with every event.
type limitedLog struct {
	logger *slog.Logger
	recent *ttlCache[string, bool]
}

// allows reports whether the message with the given key is due, and starts a new minute if it is.
func (l limitedLog) allows(key string) bool {
	_, logged := l.recent.get(key)
	if !logged {
		l.recent.put(key, true)
	}
	return !logged
}

// NewRecorder returns a Recorder that sends through c until it is closed. Its queue is in memory, and is lost if the
// process exits without calling Close. OpenRecorder keeps the queue on disk.
func NewRecorder(c *Client, o RecorderOptions) *Recorder {
	r := newRecorder(c, o)
	r.start()
	return r
}

// OpenRecorder is like NewRecorder, but keeps the queue in the spool directory dir, which it creates if necessary.
// Entries stay on disk until the service has stored them, even if the process crashes, and the next Recorder sends
// them. A power failure loses at most the entries of the last flush interval (RecorderOptions.Every), and none that
// [Recorder.Sync] has confirmed. Processes on the same host may share the directory.
func OpenRecorder(c *Client, dir string, o RecorderOptions) (*Recorder, error) {
	r := newRecorder(c, o)
	var err error
	if r.spool, err = openSpool(dir, r.o.MaxSpoolBytes, r.log); err != nil {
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
	if o.MaxSpoolBytes <= 0 {
		o.MaxSpoolBytes = defaultSpoolBytes
	}
	if o.Every <= 0 {
		o.Every = defaultFlushInterval
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return &Recorder{
		c: c, o: o, batchReady: make(chan struct{}, 1), closing: make(chan struct{}), done: make(chan struct{}), flushing: make(semaphore, 1),
		exposed: newTTLCache[exposureKey, queuedExposure](c.exposures.size, exposureTTL), warned: newTTLCache[string, bool](warnedCacheSize, time.Hour),
		log:    limitedLog{o.Logger, newTTLCache[string, bool](warnedCacheSize, time.Minute)},
		events: queue{kind: kindEvent}, exposures: queue{kind: kindExposure}, decisions: queue{kind: kindDecision}, merges: queue{kind: kindMerge},
		progress: make(chan struct{}),
	}
}

// Record queues an event and returns immediately. It fills in a missing ID, sets missing times to now, and drops
// invalid properties. It returns an *experiment.InvalidError for an event that the service would reject, and ErrFull if
// the queue is full.
func (r *Recorder) Record(e Event) error {
	now := time.Now().UTC()
	if e.ID == "" {
		e.ID = newID()
	}
	if e.OccurredAt.IsZero() {
		e.OccurredAt = now
		if !e.CreatedAt.IsZero() && e.CreatedAt.Before(now) {
			e.OccurredAt = e.CreatedAt
		}
	}
	if e.CreatedAt.IsZero() {
		e.CreatedAt = r.stamps.next(now)
	}
	e.OccurredAt, e.CreatedAt = e.OccurredAt.UTC(), e.CreatedAt.UTC()
	e.Currency = strings.ToUpper(e.Currency)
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
	return r.enqueue(&r.events, e)
}

// checkEvent validates e locally, with the rules that the service applies.
func checkEvent(e Event, now time.Time) error {
	decoded, err := eventfields.Decode(e)
	if err != nil {
		return err
	}
	decoded.Properties = nil // The service drops an invalid property, and keeps its event.
	return decoded.Validate(now)
}

// Expose queues an exposure of u to the given treatments at the current time, and returns immediately. It is safe to
// pass every Treatment on every request: Expose skips recently queued exposures, and treatments that are not
// assignments, such as the Treatment that is returned with an error. It returns the same errors as Record.
func (r *Recorder) Expose(u Unit, treatments ...Treatment) error {
	return r.ExposeAt(u, time.Now(), treatments...)
}

// ExposeAt is like Expose for an exposure that happened at the given time, on this host's clock. An exposure is not skipped
// if it precedes the recently queued exposure.
func (r *Recorder) ExposeAt(u Unit, at time.Time, treatments ...Treatment) error {
	s := wire.ExposuresRequest{Unit: u, At: at.UTC()}
	runs := map[string]exposureRun{}
	for _, t := range treatments {
		queued, ok := r.exposed.get(exposureKey{u, t.Experiment})
		isRepeat := ok && queued.run == exposureRunOf(t) && (at.IsZero() || queued.at <= at.UnixMicro())
		if t.Reason == experiment.ReasonAssigned && !isRepeat {
			s.Experiments, runs[t.Experiment] = append(s.Experiments, t.Experiment), exposureRunOf(t)
		}
	}
	if len(runs) == 0 {
		return nil
	}
	if _, err := experiment.AdmitUnit(u.Type, u.ID); err != nil {
		return fmt.Errorf("client: record an exposure: %w", err)
	}
	s.Runs = map[string]int{}
	for key, run := range runs {
		if run.no > 0 {
			s.Runs[key] = run.no
		}
	}
	if err := r.enqueue(&r.exposures, s); err != nil {
		return err
	}
	for key, run := range runs {
		r.exposed.put(exposureKey{u, key}, queuedExposure{run, cmp.Or(at, time.Now()).UnixMicro()})
	}
	return nil
}

// enqueue queues an event, an exposure or a merge. It counts and logs a refusal, because many callers cannot act on the error.
func (r *Recorder) enqueue(q *queue, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("client: encode the %s: %w", q.kind, err)
	}
	if err = r.enqueueJSON(q, text); !errors.Is(err, ErrFull) {
		return err
	}
	r.mu.Lock()
	r.refused++
	r.mu.Unlock()
	if r.log.allows("full") {
		s := r.Stats()
		r.o.Logger.Error("xpd: the queue is full, so new events, exposures and merges are dropped; restore delivery, or raise "+
			"RecorderOptions.MaxSpoolBytes (with a spool directory) or RecorderOptions.Room (without)",
			"refused", s.Refused, "events", s.Events, "exposures", s.Exposures, "spool_bytes", s.SpoolBytes)
	}
	return err
}

// enqueueJSON appends an entry to q: on disk if possible, and otherwise in memory. It wakes the sending goroutine once a
// full batch is queued, and returns ErrFull if q is full.
func (r *Recorder) enqueueJSON(q *queue, text []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return errClosed
	}
	// Edits wait until the queued decisions are stored, so their number stays small even on disk. In return, a spool that
	// is full of events does not stop local evaluation.
	isDecision := q.kind == kindDecision
	if isDecision && q.length() >= r.o.Room || !isDecision && r.spool != nil && !r.spool.fits(len(text)) {
		return ErrFull
	}
	var file *segment
	var offset int64
	if r.spool != nil {
		file, offset = r.spool.write(q.kind, text)
	}
	switch {
	case file != nil:
		q.pushFile(file, offset, 1)
	case isDecision && r.spool != nil: // a node makes the assignment instead, so that a crash cannot lose it
		return ErrFull
	case q.inMemory < r.o.Room:
		q.pushMemory(text)
	default:
		return ErrFull
	}
	if q.length() >= recorderBatch {
		signal(r.batchReady)
	}
	return nil
}

// signal wakes the receiver of c, which must have a buffer of one, unless a signal is already pending.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Waiting returns the number of queued events, exposures, merges and decisions that the service has not stored yet.
func (r *Recorder) Waiting() int {
	s := r.Stats()
	return s.Events + s.Exposures + s.Assignments + s.Merges
}

// RecorderStats describes the queues of a Recorder, for metrics and health checks.
type RecorderStats struct {
	// Events, Exposures and Assignments count the queued entries that the service has not stored yet. Only local
	// evaluation queues assignments.
	Events, Exposures, Assignments int

	SpoolBytes    int64 // the size of the Recorder's files in the spool directory
	MaxSpoolBytes int64 // the limit of SpoolBytes; zero without a spool directory
	SpoolFailing  bool  // the latest attempt to write or sync a file has failed

	Lost    uint64 // entries that were queued and then dropped, for example because the service rejected them
	Refused uint64 // events, exposures and merges that were not queued, because the queue was full (ErrFull)

	Merges         int    // the queued merges that the service has not stored yet
	MergeConflicts uint64 // the queued merges whose IDs stayed separate (ProblemNotJoined); they do not count as lost
}

// Stats returns the current state of the queues, and the losses since the Recorder was created.
func (r *Recorder) Stats() RecorderStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := RecorderStats{Events: r.events.length(), Exposures: r.exposures.length(), Assignments: r.decisions.length(), Lost: r.lost, Refused: r.refused}
	s.Merges, s.MergeConflicts = r.merges.length(), r.mergeConflicts
	if r.spool != nil {
		s.SpoolBytes, s.SpoolFailing = r.spool.status()
		s.MaxSpoolBytes = r.o.MaxSpoolBytes
	}
	return s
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
	return fmt.Errorf("client: %d events, exposures or merges were not stored; last error: %w", r.lost, r.lastLoss)
}

// newID returns a time-ordered UUID, which the database inserts at the end of its index instead of at a random position.
func newID() string {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:], uint64(time.Now().UnixMilli())<<16)
	_, _ = rand.Read(b[6:])                     // never fails
	b[6], b[8] = b[6]&0x0f|0x70, b[8]&0x3f|0x80 // version 7 and the variant of RFC 9562
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
