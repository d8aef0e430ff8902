package drain

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/lostwrites"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/problem"
)

// parallelRows is the number of exposures or merges that are stored concurrently, and so can share a commit.
const parallelRows = 250

// storeRows stores the valid rows durably, and marks the other rows as rejected.
func (w *worker) storeRows(ctx context.Context, batch []row) error {
	for i := range batch {
		switch r := &batch[i]; {
		case r.rejectedReason != "":
		case r.IsFromCopy:
			r.reject(errors.New("the row was queued while the database had another name, so it may be test data"))
		case r.Data == nil:
			r.reject(fmt.Errorf("the row has more than %d bytes", maxRowBytes))
		}
	}
	// Merges come first, because an exposure can need the assignment of a merged ID.
	if err := w.storeMerges(ctx, batch); err != nil {
		return err
	}
	return w.storeActions(ctx, batch)
}

// storeActions stores the events, orders and exposures among the rows that are not rejected.
func (w *worker) storeActions(ctx context.Context, batch []row) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var events []experiment.Event
	var orders []experiment.OrderVersion
	var g errgroup.Group
	g.SetLimit(parallelRows)
	now, ignored := time.Now(), 0
	for i := range batch {
		switch r := &batch[i]; {
		case r.rejectedReason != "" || r.Kind == "alias":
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
			r.reject(errors.New("kind: must be event, order, exposure or alias"))
		}
	}
	_, eventsErr := w.drainer.Store.Record(lostwrites.WithSQLOrigin(ctx), events)
	reusedIDs, ordersErr := w.drainer.Store.RecordOrderVersions(ctx, orders)
	if err := errors.Join(eventsErr, ordersErr, g.Wait()); err != nil {
		return err
	}
	if len(reusedIDs) > 0 {
		w.health.reusedOrderID, w.health.reusedAt = reusedIDs[0], now
	}
	w.drainer.metrics.ignored.WithLabelValues(w.queue.database).Add(float64(ignored))
	return nil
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
