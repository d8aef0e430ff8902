package loader

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/convert"
)

// around is pgstore.Around with the state of the feed.
type around func(ctx context.Context, tx pgx.Tx, st *state, store func() (experiment.ImportResult, error)) error

// store stores a part where the feed's rows go; again says that somebody has its file run again.
func (r *run) store(ctx context.Context, part *convert.Part, again bool, register around) (err error) {
	if err := r.prepare(ctx); err != nil {
		return err
	}
	if part.Corrected, err = r.correct(ctx, part.Events, again); err != nil {
		return err
	}
	within := func(ctx context.Context, tx pgx.Tx, store func() (experiment.ImportResult, error)) error {
		return r.edit(ctx, tx, func(st *state) error {
			if st.Stopped != "" {
				return stopError{errors.New("it was stopped")}
			}
			return register(ctx, tx, st, store)
		})
	}
	switch to := r.To; {
	case len(part.Events) > 0:
		return r.o.Rows.Events(ctx, part.Events, within)
	case len(part.Attributes) > 0:
		return r.o.Rows.Attributes(ctx, part.Attributes, within)
	case len(part.Assignments) > 0:
		a := to.Assignments
		return r.o.Rows.Assignments(ctx, experiment.AssignmentImport{Experiment: a.Experiment, UnitType: a.UnitType, Exposed: !a.NoExposure, Rows: part.Assignments}, within)
	}
	return r.o.Store.transact(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return within(ctx, tx, func() (experiment.ImportResult, error) {
			if len(part.Table) == 0 {
				return experiment.ImportResult{}, nil
			}
			return r.table().insert(ctx, tx, part, r.o.Store.Now())
		})
	})
}

func (r *run) prepare(ctx context.Context) (err error) {
	switch {
	case r.prepared:
	case r.To.Attributes != nil:
		err = r.o.Rows.NameAttributes(ctx, r.To.Attributes.Values.Names())
	case r.To.Table != nil:
		if err = r.o.Store.transact(ctx, r.table().ensure); err != nil {
			err = fmt.Errorf("%s: %w", r.To, err)
		}
	}
	r.prepared = err == nil
	return err
}

// replaces reports whether a file that comes again takes the place of all that it had.
func (r *run) replaces() bool { return r.To.Table != nil && len(r.To.Table.Key) == 0 }

func (r *run) table() table { return table{r.To.Table, r.Name} }
