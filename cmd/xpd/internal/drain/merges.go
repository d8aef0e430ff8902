package drain

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/tracking"
)

// merge is a valid row from xpd.alias.
type merge struct {
	row      *row
	from, to experiment.Unit
	at       time.Time
}

// parseMerge validates a row from xpd.alias, which has the form of a request to POST /v1/aliases.
func parseMerge(r *row) (m merge, err error) {
	type unit struct {
		Type string `json:"type"`
		ID   string `json:"id"`
	}
	var in struct {
		From unit   `json:"from"`
		To   unit   `json:"to"`
		At   string `json:"merged_at"`
	}
	if err := problem.Unmarshal(r.Data, &in); err != nil {
		return m, err
	}
	m.row = r
	if m.from, err = experiment.AdmitUnit(in.From.Type, in.From.ID); err != nil {
		return m, renameField(err, "from_id")
	}
	if m.to, err = experiment.AdmitUnit(in.To.Type, in.To.ID); err != nil {
		return m, renameField(err, "to_id")
	}
	if m.at, err = experiment.ParseTime("merged_at", in.At); err != nil {
		return m, err
	}
	return m, experiment.CheckJoin(m.from, m.to)
}

// renameField makes an error about a unit's ID name the argument of xpd.alias.
func renameField(err error, argument string) error {
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok && e.Field == "unit.id" {
		return &experiment.InvalidError{Field: argument, Reason: e.Reason}
	}
	return err
}

// storeMerges stores the merges among the rows that are not rejected, with the result that the order of the calls gives.
func (w *worker) storeMerges(ctx context.Context, batch []row) error {
	var merges []merge
	for i := range batch {
		if r := &batch[i]; r.Kind == "alias" && r.rejectedReason == "" {
			if m, err := parseMerge(r); err != nil {
				r.reject(err)
			} else {
				merges = append(merges, m)
			}
		}
	}
	slices.SortFunc(merges, func(a, b merge) int { return cmp.Compare(a.row.Seq, b.row.Seq) })
	for _, group := range groupMerges(merges) {
		if err := w.storeConcurrently(ctx, group); err != nil {
			return err
		}
	}
	return nil
}

// groupMerges splits merges into consecutive groups, within which the order does not matter. A merge is independent if no other merge
// names its from_id. The remaining merges keep their order if a chain of IDs connects them.
func groupMerges(merges []merge) [][]merge {
	uses := map[experiment.Unit]int{}
	for _, m := range merges {
		uses[m.from]++
		uses[m.to]++
	}
	parent, nextGroup := map[experiment.Unit]experiment.Unit{}, map[experiment.Unit]int{} // a union-find of the chains
	findRoot := func(u experiment.Unit) experiment.Unit {
		for next, ok := parent[u]; ok; next, ok = parent[u] {
			u = next
		}
		return u
	}
	var groups [][]merge
	for i, m := range merges {
		n := min(i, 1) // The first merge is alone, because a cluster's first merge cannot share a commit.
		if uses[m.from] > 1 {
			from, to := findRoot(m.from), findRoot(m.to)
			if n = max(n, nextGroup[from], nextGroup[to]); from != to {
				parent[from] = to
			}
			nextGroup[to] = n + 1
		}
		if n == len(groups) {
			groups = append(groups, nil)
		}
		groups[n] = append(groups[n], m)
	}
	return groups
}

// storeConcurrently has a timeout for each group, so that a batch with many groups still ends.
func (w *worker) storeConcurrently(ctx context.Context, merges []merge) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(parallelRows)
	for _, m := range merges {
		g.Go(func() error {
			return panics.Catch(ctx, "task tracking", func() error { return w.storeMerge(ctx, m) })
		})
	}
	return g.Wait()
}

func (w *worker) storeMerge(ctx context.Context, m merge) error {
	err := w.drainer.Store.AliasAt(ctx, m.from, m.to, m.at)
	switch _, isInvalid := errors.AsType[*experiment.InvalidError](err); {
	case errors.Is(err, experiment.ErrOtherPerson):
		m.row.rejectedReason = tracking.ConflictPrefix + "from_id is already merged with another user, as on a shared device"
	case errors.Is(err, experiment.ErrTooManyIDs):
		m.row.rejectedReason = tracking.ConflictPrefix + experiment.ErrTooManyIDs.Error()
	case isInvalid:
		m.row.reject(err)
	default:
		return err
	}
	return nil
}

// storePostponedMerges stores the merges that were queued while a node of an earlier release had the primary.
func (w *worker) storePostponedMerges(ctx context.Context) error {
	for {
		batch, err := w.queue.readPostponed(ctx)
		if err != nil || len(batch) == 0 {
			return err
		}
		if err := w.storeMerges(ctx, batch); err != nil {
			return err
		}
		if err := w.queue.removePostponed(ctx, batch); err != nil {
			return err
		}
	}
}
