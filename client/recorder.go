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
)

const (
	recorderRoom  = 10_000      // events that wait, and as many exposures
	recorderEvery = time.Second // at most between two batches
	warnedNames   = 100         // of properties that are remembered, so that the log has each once in a while
)

// ErrFull says that a Recorder has no room for another event or exposure.
var ErrFull = errors.New("client: too many events wait to be sent")

// RecorderOptions may be left empty.
type RecorderOptions struct {
	Room  int           // how many events may wait, and as many exposures; 0: 10,000
	Every time.Duration // how long one waits for others; 0: 1 s
	// Lost, if set, is told of events that the service will never take, and of those that Close
	// had no time for and no folder keeps. It is called by one goroutine at a time, and nothing
	// is sent meanwhile.
	Lost func(events []Event, why error)
	// LostExposure is Lost for an exposure, such as one to a run that was replaced meanwhile.
	LostExposure func(u Unit, experiment string, why error)
	// Logger is told what is lost, and why nothing gets through; nil: slog.Default().
	Logger *slog.Logger
}

// Recorder sends events and exposures in the background, so that no page waits for them. It
// keeps what it took until the service has stored it, through failovers, missing tokens and
// errors of load balancers, and gives up only what is refused for its own sake. It is safe for
// concurrent use.
type Recorder struct {
	c    *Client
	o    RecorderOptions
	stop context.CancelFunc // sending
	full chan struct{}      // a batch is
	end  chan struct{}      // closed by Close
	done chan struct{}      // closed once nothing more is sent

	flushing places // taken by whoever sends decisions
	stuck    bool   // the log was told; of run alone

	taken  *recent[exposureKey, int] // the run of each exposure
	warned *recent[string, bool]     // properties that were left out
	ahead  atomic.Bool               // this host's clock is, so requests say what it shows

	mu        sync.Mutex
	events    []entry
	exposures []entry
	decisions []entry
	adopted   time.Time // when Decisions.Flush last looked into the folder
	folder    *folder   // nil: there is none
	closed    bool
	lost      int
	why       error // the latest was lost
}

// entry is an event or a sighting that waits. It is in JSON already, so that nothing can change
// it or fail for it later.
type entry struct {
	text json.RawMessage
	file *segment // nil: it is in memory only
}

// NewRecorder returns a Recorder that sends by c until it is closed. What waits is in memory,
// and is lost if the process ends without Close: see OpenRecorder.
func NewRecorder(c *Client, o RecorderOptions) *Recorder {
	r := newRecorder(c, o)
	r.start()
	return r
}

// OpenRecorder is NewRecorder with a folder, which it makes if need be. What was taken is there
// until the service has it, however the process ends, and the next Recorder sends it. A power cut
// costs what came within RecorderOptions.Every. Processes of one host may share the folder.
func OpenRecorder(c *Client, dir string, o RecorderOptions) (*Recorder, error) {
	r := newRecorder(c, o)
	var err error
	if r.folder, err = openFolder(dir, r.o.Logger); err != nil {
		return nil, fmt.Errorf("client: the recorder's folder: %w", err)
	}
	r.adopt()
	r.start()
	return r, nil
}

func newRecorder(c *Client, o RecorderOptions) *Recorder {
	if o.Room <= 0 {
		o.Room = recorderRoom
	}
	if o.Every <= 0 {
		o.Every = recorderEvery
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return &Recorder{
		c: c, o: o, full: make(chan struct{}, 1), end: make(chan struct{}), done: make(chan struct{}), flushing: make(places, 1),
		taken: newRecent[exposureKey, int](c.exposures.size, rememberFor), warned: newRecent[string, bool](warnedNames, time.Hour),
	}
}

// Record takes an event and returns at once. It gives the event an ID and a time, now, if it
// has none, and leaves out properties that no event may have. It returns an
// *experiment.InvalidError for an event that the service would reject, and ErrFull if the service
// has not kept up.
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
		if _, told := r.warned.get(bad.Field); !told {
			r.warned.put(bad.Field, true)
			r.o.Logger.Warn("xpd: events are sent without a property", "type", e.Type, "error", bad)
		}
	}
	return r.take(&r.events, kindEvent, e)
}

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

// Expose notes that u sees treatments now, and returns at once. A page may pass whatever it was
// answered, each time: what is no assignment, such as the Treatment beside an error, is left out,
// and so is what was noted a while ago. Its errors are those of Record.
func (r *Recorder) Expose(u Unit, seen ...Treatment) error {
	s := sighting{Unit: u, At: time.Now().UTC()}
	runs := map[string]int{}
	for _, t := range seen {
		if run, ok := r.taken.get(exposureKey{u, t.Experiment}); t.Reason == experiment.ReasonAssigned && (!ok || run != t.Run) {
			s.Experiments, runs[t.Experiment] = append(s.Experiments, t.Experiment), t.Run
		}
	}
	if len(runs) == 0 {
		return nil
	}
	if _, err := experiment.AdmitUnit(u.Type, u.ID); err != nil {
		return fmt.Errorf("client: record an exposure: %w", err)
	}
	if err := r.take(&r.exposures, kindExposure, s); err != nil {
		return err
	}
	for key, run := range runs {
		r.taken.put(exposureKey{u, key}, run)
	}
	return nil
}

func (r *Recorder) take(queue *[]entry, kind string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("client: record an %s: %w", kind, err)
	}
	return r.takeText(queue, kind, text)
}

func (r *Recorder) takeText(queue *[]entry, kind string, text []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return errors.New("client: the recorder is closed")
	}
	if len(*queue) >= r.o.Room {
		return ErrFull
	}
	e := entry{text: text}
	if r.folder != nil {
		e.file = r.folder.write(kind, text)
	}
	if *queue = append(*queue, e); len(*queue) >= recorderBatch {
		select {
		case r.full <- struct{}{}:
		default: // it is known already
		}
	}
	return nil
}

// Waiting returns how many events, exposures and decisions the service does not have yet.
func (r *Recorder) Waiting() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.events) + len(r.exposures) + len(r.decisions)
}

// Close sends what waits, until ctx ends. It returns an error if anything was lost since the
// Recorder was made; what stays in its folder is not.
func (r *Recorder) Close(ctx context.Context) error {
	r.mu.Lock()
	if !r.closed {
		r.closed = true
		close(r.end)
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
	return fmt.Errorf("client: %d events or exposures were not stored, the last because of: %w", r.lost, r.why)
}

// newID returns a random UUID.
func newID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
