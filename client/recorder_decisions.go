package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Decisions is the queue of a Recorder for the treatments that package local gives by itself.
// They are stored before the exposures that were taken after them.
type Decisions struct{ r *Recorder }

// Decisions returns that of r.
func (r *Recorder) Decisions() Decisions { return Decisions{r} }

// Take takes assignments of a unit and returns at once. It returns ErrFull if the service has not kept up.
func (d Decisions) Take(u Unit, at time.Time, drawn []experiment.Given) error {
	// By hand, as encoding/json would take longer than to decide. Keys need no escapes.
	unit, err := json.Marshal(u)
	if err != nil {
		return fmt.Errorf("client: record a decision: %w", err)
	}
	b := make([]byte, 0, 128+len(unit)+72*len(drawn))
	b = append(append(b, `{"unit":`...), unit...)
	b = append(at.UTC().AppendFormat(append(b, `,"at":"`...), time.RFC3339Nano), `","treatments":[`...)
	for i, t := range drawn {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(b, `{"experiment":"`...), t.Experiment...)
		b = append(append(b, `","treatment":"`...), t.Treatment...)
		b = strconv.AppendInt(append(b, `","run":`...), int64(t.Run), 10)
		b = append(strconv.AppendInt(append(b, `,"version":`...), t.Version, 10), '}')
	}
	return d.r.takeText(&d.r.decisions, kindDecision, append(b, "]}"...))
}

// Flush returns nil once the service has all that was taken before, also by processes that have
// ended and left it in the folder.
func (d Decisions) Flush(ctx context.Context) error {
	r := d.r
	if err := d.turn(ctx); err != nil {
		return err
	}
	defer r.flushing.release()
	r.mu.Lock()
	look := r.folder != nil && canLock && !r.closed && time.Since(r.adopted) >= time.Second
	if look {
		r.adopted = time.Now()
	}
	r.mu.Unlock()
	if look {
		r.adopt()
	}
	return d.sendInTurn(ctx)
}

// ForAPage bounds ctx by Options.GiveUp, for a Flush on which a page waits.
func (d Decisions) ForAPage(ctx context.Context) (context.Context, context.CancelFunc) {
	if d.r.c.giveUp <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, d.r.c.giveUp)
}

func (d Decisions) send(ctx context.Context) error {
	if err := d.turn(ctx); err != nil {
		return err
	}
	defer d.r.flushing.release()
	return d.sendInTurn(ctx)
}

// turn waits until nobody else sends decisions.
func (d Decisions) turn(ctx context.Context) error {
	if d.r.flushing.take() {
		return nil
	}
	select {
	case d.r.flushing <- struct{}{}:
		return nil
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return lateError{ctx.Err()}
		}
		return ctx.Err()
	}
}

func (d Decisions) sendInTurn(ctx context.Context) error {
	r := d.r
	r.mu.Lock()
	left := len(r.decisions)
	r.mu.Unlock()
	for most := recorderBatch; left > 0; {
		batch := r.head(&r.decisions, most)
		err := d.post(ctx, batch)
		switch {
		case err == nil:
		case !r.blames(ctx, err):
			return err
		case len(batch) > 1:
			most = len(batch) / 2
			continue
		default:
			d.lose(ctx, 1, err)
		}
		r.finish(&r.decisions, len(batch))
		left -= len(batch)
	}
	return nil
}

func (d Decisions) post(ctx context.Context, batch []entry) error {
	var in struct {
		Decisions []json.RawMessage `json:"decisions"`
	}
	for _, e := range batch {
		in.Decisions = append(in.Decisions, e.text)
	}
	var out experiment.Written
	if err := d.r.post(ctx, "/v1/decisions", in, &out); err != nil {
		return err
	}
	if out.Stored+out.Present+out.Conflicts+len(out.Rejected) == 0 {
		return errors.New("no result for decisions: it is no xpd that answers")
	}
	if out.Conflicts > 0 {
		d.r.o.Logger.WarnContext(ctx, "xpd: other treatments were stored first, and reports leave these units out", "treatments", out.Conflicts)
	}
	if len(out.Rejected) > 0 {
		d.lose(ctx, len(out.Rejected), errors.New(out.Rejected[0]))
	}
	return nil
}

func (d Decisions) lose(ctx context.Context, n int, why error) {
	if n > 0 {
		d.r.count(n, why)
		d.r.o.Logger.ErrorContext(ctx, "xpd: decisions are lost", "decisions", n, "error", why)
	}
}
