package drain

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/problem"
)

// parallelExposures is the number of exposures that are stored concurrently, and so can share a commit.
const parallelExposures = 250

// storeRows stores the valid rows durably, and marks the other rows as rejected.
func (w *worker) storeRows(ctx context.Context, batch []row) error {
	var events []experiment.Event
	var orders []experiment.OrderVersion
	var g errgroup.Group
	g.SetLimit(parallelExposures)
	now, ignored := time.Now(), 0
	for i := range batch {
		switch r := &batch[i]; {
		case r.rejectedReason != "":
		case r.IsFromCopy:
			r.reject(errors.New("the row was queued while the database had another name, so it may be test data"))
		case r.Data == nil:
			r.reject(fmt.Errorf("the row has more than %d bytes", maxRowBytes))
		case r.Kind == "exposure":
			g.Go(func() error {
				return panics.Catch(ctx, "task tracking", func() error { return w.storeExposures(ctx, r, now) })
			})
		case r.Kind == "event":
			if e, warnings, err := httpapi.ParseEvent(ctx, r.Data, now); err != nil {
				r.reject(err)
			} else {
				events, ignored = append(events, e), ignored+len(warnings)
			}
		case r.Kind == "order":
			if v, warnings, err := parseOrder(ctx, r.Data, now); err != nil {
				r.reject(err)
			} else {
				orders, ignored = append(orders, v), ignored+len(warnings)
			}
		default:
			r.reject(errors.New("kind: must be event, order or exposure"))
		}
	}
	_, err := w.drainer.Store.Record(ctx, events)
	if err := errors.Join(err, w.drainer.Store.RecordOrders(ctx, orders), g.Wait()); err != nil {
		return err
	}
	w.drainer.metrics.ignored.WithLabelValues(w.queue.database).Add(float64(ignored))
	return nil
}

// parseOrder validates a row from xpd.track_order, which is an event with the optional field previous_unit_id.
func parseOrder(ctx context.Context, data []byte, now time.Time) (v experiment.OrderVersion, warnings []string, err error) {
	const previousField = "previous_unit_id"
	var previousID string
	var fields map[string]json.RawMessage
	if bytes.Contains(data, []byte(previousField)) && json.Unmarshal(data, &fields) == nil && json.Unmarshal(fields[previousField], &previousID) == nil {
		delete(fields, previousField)
		if data, err = json.Marshal(fields); err != nil {
			return v, nil, err
		}
	}
	switch v.Event, warnings, err = httpapi.ParseEvent(ctx, data, now); {
	case err != nil:
		return v, nil, err
	case v.Order == "":
		return v, nil, errors.New("order_id: is required, but is empty or a placeholder")
	case *v.ItemsTotal < 0:
		return v, nil, errors.New("items_total: must not be negative in an order: record a refund with xpd.track")
	case v.CreatedAt.IsZero():
		return v, nil, errors.New("created_at: is required")
	}
	if previous, err := experiment.ParseUnit(v.Unit.Type, previousID); err == nil { // An invalid ID has no orders.
		v.PreviousUnit = previous
	}
	return v, warnings, nil
}

// storeExposures also rejects a row whose exposure can never count, because the caller gets no other response.
func (w *worker) storeExposures(ctx context.Context, r *row, now time.Time) error {
	unit, requests, err := httpapi.ParseExposures(ctx, r.Data, now)
	if err != nil {
		r.reject(err)
		return nil
	}
	results, err := w.drainer.Store.Expose(ctx, unit, requests)
	for _, result := range results {
		if result.Outcome == experiment.ExposureUnknownExperiment {
			r.reject(fmt.Errorf("experiment: no experiment has the key %q", result.Experiment))
		} else if result.Outcome == experiment.ExposureNotAssigned && !result.Pending {
			r.reject(fmt.Errorf("experiment: the unit has no assignment in %s", result.Experiment))
		}
	}
	return err
}

// reject records the reason in printable ASCII, which a database with any encoding can store.
func (r *row) reject(cause error) {
	reason := cause.Error()
	if e, ok := errors.AsType[*experiment.InvalidError](cause); ok {
		reason = e.Field + ": " + e.Reason
	} else if p, ok := errors.AsType[*problem.Problem](cause); ok {
		reason = strings.TrimPrefix(p.Field+": "+p.Detail, ": ")
	}
	if strings.ContainsFunc(reason, func(c rune) bool { return c > unicode.MaxASCII || !unicode.IsPrint(c) }) {
		reason = strconv.QuoteToASCII(reason)
	}
	r.rejectedReason = reason
}
