package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	recorderBatch   = 400              // events in a request
	recorderBytes   = 500_000          // of these: half of what a node takes
	exposuresAtOnce = 32               // requests, which share a commit
	recorderTry     = 30 * time.Second // longer than a failover: after that the log hears of it
	adoptEvery      = time.Minute
)

func (r *Recorder) start() {
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	go func() {
		defer close(r.done)
		var syncing sync.WaitGroup
		if r.folder != nil {
			syncing.Go(func() { r.folder.keepSynced(ctx, r.o.Every) })
		}
		err := r.run(ctx)
		stop()
		syncing.Wait()
		r.leave(context.WithoutCancel(ctx), err)
	}()
}

// run sends until the Recorder is closed and nothing waits, or ctx ends.
func (r *Recorder) run(ctx context.Context) error {
	tick, adopt := time.NewTicker(r.o.Every), time.NewTicker(adoptEvery)
	defer tick.Stop()
	defer adopt.Stop()
	for last := false; !last; {
		select {
		case <-tick.C:
		case <-r.full:
		case <-adopt.C:
			if r.folder != nil && canLock {
				r.adopt()
			}
		case <-r.end:
			last = true
		}
		if err := r.drain(ctx); err != nil {
			return err
		}
	}
	return nil
}

// drain sends what waits now, however long that takes. It returns an error only if ctx ends.
func (r *Recorder) drain(ctx context.Context) error {
	for left := r.Waiting(); left > 0; {
		// In turns, so that neither kind holds up the other.
		events, eventsErr := r.sendEvents(ctx, r.head(&r.events, recorderBatch))
		r.finish(&r.events, events)
		seen, exposures := r.head(&r.exposures, exposuresAtOnce), 0
		exposuresErr := Decisions{r}.send(ctx) // an exposure needs its assignment
		if exposuresErr == nil {
			exposures, exposuresErr = r.sendExposures(ctx, seen)
		}
		r.finish(&r.exposures, exposures)
		if left -= events + exposures; events+exposures == 0 && eventsErr == nil && exposuresErr == nil {
			left = 0 // they were decisions
		}
		err := errors.Join(eventsErr, exposuresErr)
		switch {
		case err == nil && r.stuck:
			r.o.Logger.InfoContext(ctx, "xpd: events get through again")
		case err == nil:
		case ctx.Err() != nil:
			return err
		default:
			if !r.stuck {
				r.o.Logger.WarnContext(ctx, "xpd: events do not get through, and are kept", "waiting", r.Waiting(), "error", err)
			}
			if events+exposures == 0 {
				pause(ctx, maxWait)
			}
		}
		r.stuck = err != nil
	}
	return nil
}

// head returns the entries that are sent next. They keep their room until finish.
func (r *Recorder) head(queue *[]entry, most int) []entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	n, size := 0, 0
	for ; n < min(most, len(*queue)) && size < recorderBytes; n++ {
		size += len((*queue)[n].text)
	}
	return slices.Clone((*queue)[:n])
}

// finish drops the first n entries: they are stored or given up.
func (r *Recorder) finish(queue *[]entry, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range (*queue)[:n] {
		if e.file != nil {
			r.folder.release(e.file)
		}
	}
	clear((*queue)[:n])
	*queue = (*queue)[n:]
}

// sendEvents returns how many of the first events are done with, and why the next has to wait.
// They arrive in their order.
func (r *Recorder) sendEvents(ctx context.Context, batch []entry) (int, error) {
	if len(batch) == 0 {
		return 0, nil
	}
	results, err := r.postEvents(ctx, batch)
	switch {
	case err == nil:
		var lost []entry
		var why RejectedError
		for i, result := range results {
			if result.Result == EventRejected {
				lost, why.Events = append(lost, batch[i]), append(why.Events, result)
			}
		}
		r.loseEvents(ctx, lost, &why)
		return len(batch), nil
	case !r.blames(ctx, err):
		return 0, err
	case len(batch) == 1:
		r.loseEvents(ctx, batch, err)
		return 1, nil
	}
	half := len(batch) / 2
	if n, err := r.sendEvents(ctx, batch[:half]); err != nil {
		return n, err
	}
	n, err := r.sendEvents(ctx, batch[half:])
	return half + n, err
}

// postEvents returns a result for each event.
func (r *Recorder) postEvents(ctx context.Context, batch []entry) ([]EventResult, error) {
	in := struct {
		Events []json.RawMessage `json:"events"`
		SentAt time.Time         `json:"sent_at,omitzero"`
	}{SentAt: r.sentAt()}
	for _, e := range batch {
		in.Events = append(in.Events, e.text)
	}
	var out struct {
		Results []EventResult `json:"results"`
	}
	if err := r.post(ctx, "/v1/events", in, &out); err != nil {
		return nil, err
	}
	if len(out.Results) != len(batch) {
		return nil, fmt.Errorf("%d results for %d events: it is no xpd that answers", len(out.Results), len(batch))
	}
	// Record has checked the times, so it is the clock that is wrong.
	early := func(e EventResult) bool { return strings.HasSuffix(e.Field, "].occurred_at") }
	if in.SentAt.IsZero() && slices.ContainsFunc(out.Results, early) {
		r.clockIsAhead(ctx)
		return r.postEvents(ctx, batch)
	}
	return out.Results, nil
}

// sendExposures is sendEvents for exposures, each in a request of its own. One that is through
// behind one that has to wait is sent again.
func (r *Recorder) sendExposures(ctx context.Context, batch []entry) (int, error) {
	sightings, results, errs := make([]sighting, len(batch)), make([][]Exposure, len(batch)), make([]error, len(batch))
	var all sync.WaitGroup
	for i, e := range batch {
		_ = json.Unmarshal(e.text, &sightings[i]) // what is missing the service will name
		all.Go(func() { results[i], errs[i] = r.postExposure(ctx, sightings[i]) })
	}
	all.Wait()
	for i, s := range sightings {
		if errs[i] != nil {
			if !r.blames(ctx, errs[i]) {
				return i, errs[i]
			}
			r.loseExposures(ctx, s.Unit, s.Experiments, errs[i])
		}
		for _, x := range results[i] {
			if x.ExposedAt == nil {
				r.loseExposures(ctx, s.Unit, []string{x.Experiment}, fmt.Errorf("%s: a new run has begun, or the unit was deleted", x.Result))
			}
		}
	}
	return len(batch), nil
}

func (r *Recorder) postExposure(ctx context.Context, s sighting) ([]Exposure, error) {
	s.SentAt = r.sentAt()
	var out struct {
		Exposures []Exposure `json:"exposures"`
	}
	err := r.post(ctx, "/v1/exposures", s, &out)
	if p, refused := errors.AsType[*Problem](err); refused && p.Field == "exposed_at" && s.SentAt.IsZero() {
		r.clockIsAhead(ctx)
		return r.postExposure(ctx, s)
	}
	if err == nil && len(out.Exposures) == 0 {
		err = errors.New("no result for an exposure: it is no xpd that answers")
	}
	return out.Exposures, err
}

func (r *Recorder) post(ctx context.Context, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, recorderTry)
	defer cancel()
	return r.c.do(ctx, call{method: http.MethodPost, path: path, in: in, races: true, patient: true}, out)
}

// blames reports whether a request was refused for what was in it.
func (r *Recorder) blames(ctx context.Context, err error) bool {
	p, refused := errors.AsType[*Problem](err)
	switch {
	case !refused || !aboutTheBody(p.Status):
		return false
	case p.Field == "sent_at": // a node that is not upgraded yet takes the events once their time has come
		r.ahead.Store(false)
		return false
	case p.Type != "":
		return true
	}
	// A proxy that is set up wrongly refuses everything, also an event of which nothing is stored.
	return r.post(ctx, "/v1/events", json.RawMessage(`{"events":[{}]}`), nil) == nil
}

func (r *Recorder) sentAt() time.Time {
	if !r.ahead.Load() {
		return time.Time{}
	}
	return time.Now().UTC()
}

func (r *Recorder) clockIsAhead(ctx context.Context) {
	if !r.ahead.Swap(true) {
		r.o.Logger.WarnContext(ctx, "xpd: the clock of this host is minutes ahead, and the service corrects its times: set it")
	}
}

func (r *Recorder) loseEvents(ctx context.Context, lost []entry, why error) {
	if len(lost) == 0 {
		return
	}
	r.count(len(lost), why)
	r.o.Logger.ErrorContext(ctx, "xpd: events are lost", "events", len(lost), "error", why)
	if r.o.Lost != nil {
		events := make([]Event, len(lost))
		for i, e := range lost {
			_ = json.Unmarshal(e.text, &events[i]) // it was made of one
		}
		r.o.Lost(events, why)
	}
}

func (r *Recorder) loseExposures(ctx context.Context, u Unit, experiments []string, why error) {
	r.count(len(experiments), why)
	r.o.Logger.WarnContext(ctx, "xpd: an exposure is lost", "experiments", experiments, "error", why)
	for _, key := range experiments {
		r.taken.drop(exposureKey{u, key})
		if r.o.LostExposure != nil {
			r.o.LostExposure(u, key, why)
		}
	}
}

func (r *Recorder) count(lost int, why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lost, r.why = r.lost+lost, why
}

// adopt takes over what ended Recorders have left in the folder, whatever room there is.
func (r *Recorder) adopt() {
	found := r.folder.adopt()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events, r.exposures = append(r.events, found[kindEvent]...), append(r.exposures, found[kindExposure]...)
	r.decisions = append(r.decisions, found[kindDecision]...)
}

// leave gives up what still waits and is in no file.
func (r *Recorder) leave(ctx context.Context, why error) {
	r.flushing <- struct{}{}
	defer r.flushing.release()
	r.mu.Lock()
	events, exposures, decisions := r.events, r.exposures, r.decisions
	r.events, r.exposures, r.decisions = nil, nil, nil
	r.mu.Unlock()
	if r.folder != nil {
		r.folder.close()
	}
	kept := func(e entry) bool { return e.file != nil }
	Decisions{r}.lose(ctx, len(slices.DeleteFunc(decisions, kept)), why)
	r.loseEvents(ctx, slices.DeleteFunc(events, kept), why)
	for _, e := range slices.DeleteFunc(exposures, kept) {
		var s sighting
		_ = json.Unmarshal(e.text, &s) // it was made of one
		r.loseExposures(ctx, s.Unit, s.Experiments, why)
	}
}
