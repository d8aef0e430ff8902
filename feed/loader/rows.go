package loader

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// storeHook wraps the call that stores a part (a batch of lines), inside the part's transaction. The hook may skip the
// call to store, and may change the feed's state. It corresponds to pgstore.Around.
type storeHook func(ctx context.Context, tx pgx.Tx, st *state, store func() (experiment.ImportResult, error)) error

// storePart stores a part in the feed's destination, through hook. reload is true if a user has asked to load the file again.
func (r *run) storePart(ctx context.Context, part *convert.Part, reload bool, hook storeHook) error {
	if err := r.prepareDestination(ctx); err != nil {
		return err
	}
	return throttle.Run(ctx, "feeds", func(ctx context.Context) error { return r.writePart(ctx, part, reload, hook) })
}

// writePart implements storePart for a destination that is prepared.
func (r *run) writePart(ctx context.Context, part *convert.Part, reload bool, hook storeHook) error {
	within := func(ctx context.Context, tx pgx.Tx, store func() (experiment.ImportResult, error)) error {
		return r.editState(ctx, tx, func(st *state) error {
			if st.Stopped != "" {
				return stopError{errors.New("the feed was stopped")}
			}
			return hook(ctx, tx, st, store)
		})
	}
	switch to := r.To; {
	case len(part.Events) > 0:
		file := pgstore.EventFile{IDs: experiment.IDsFromContent, Reload: reload, IsQuery: r.From.Kind() == feed.PostgreSQL, ReadAt: part.ReadAt}
		if to.Events.ID != "" {
			file.IDs = experiment.IDsFromColumn
		}
		if file.IsQuery && to.Events.Discounts != "" {
			zeroMissingDiscounts(part.Events)
		}
		if err := r.cancelNegativeSums(ctx, part); err != nil {
			return err
		}
		events, remarks, err := r.dateSums(ctx, part, reload)
		if err != nil {
			return err
		}
		return r.o.Rows.StoreFileEvents(ctx, file, events, withRemarks(within, remarks))
	case len(part.Attributes) > 0:
		return r.o.Rows.Attributes(ctx, part.Attributes, within)
	case len(part.Assignments) > 0:
		a := to.Assignments
		return r.o.Rows.Assignments(ctx, experiment.AssignmentImport{Experiment: a.Experiment, UnitType: a.UnitType, Exposed: !a.NoExposure, Rows: part.Assignments}, within)
	}
	return pgtx.Write(ctx, r.o.Store.DB, func(ctx context.Context, tx pgx.Tx) error {
		return within(ctx, tx, func() (experiment.ImportResult, error) {
			if len(part.Table) == 0 {
				return experiment.ImportResult{}, nil
			}
			return r.table().insert(ctx, tx, part, r.o.Store.Now())
		})
	})
}

// withRemarks adds remarks to the result that within gets from the store.
func withRemarks(within pgstore.Around, remarks []string) pgstore.Around {
	return func(ctx context.Context, tx pgx.Tx, store func() (experiment.ImportResult, error)) error {
		return within(ctx, tx, func() (experiment.ImportResult, error) {
			result, err := store()
			result.Remarks = append(result.Remarks, remarks...)
			return result, err
		})
	}
}

// prepareDestination registers the feed's attribute names or creates its tables, once per run.
func (r *run) prepareDestination(ctx context.Context) (err error) {
	switch {
	case r.prepared:
	case r.To.Attributes != nil:
		err = r.o.Rows.NameAttributes(ctx, r.To.Attributes.Values.Names())
	case r.To.Table != nil:
		if err = pgtx.Write(ctx, r.o.Store.DB, r.ensureTables); err != nil {
			err = fmt.Errorf("%s: %w", r.To, err)
		}
	}
	r.prepared = err == nil
	return err
}

func (r *run) ensureTables(ctx context.Context, tx pgx.Tx) error {
	if err := (table{r.To.Table, r.Name}).ensure(ctx, tx); err != nil || !r.To.IsSnapshot() {
		return err
	}
	return r.table().ensure(ctx, tx)
}

// replacesFileRows reports whether a new version of a file replaces all rows of the previous version, as in a table
// without a key.
func (r *run) replacesFileRows() bool { return r.To.Table != nil && len(r.table().Key) == 0 }

// table returns the table that receives the rows of files. For a snapshot feed, whose files hold the full content of its
// table, that is the staging table.
func (r *run) table() table {
	if r.To.IsSnapshot() {
		return table{&feed.Table{Name: stagingName(r.id), Columns: r.To.Table.Columns}, r.Name}
	}
	return table{r.To.Table, r.Name}
}

// zeroMissingDiscounts takes a null in a query's column of discounts for 0. Only a query without that column keeps an order's stored discounts.
func zeroMissingDiscounts(events []experiment.Event) {
	for i, e := range events {
		if e.Order != "" && e.ItemsTotal != nil && *e.ItemsTotal > 0 && e.Discounts == nil {
			events[i].Discounts = new(int64)
		}
	}
}
