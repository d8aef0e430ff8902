package outbox

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/pipeline"
)

// Term identifies the tenure of one primary.
type Term struct {
	Epoch    uint64
	Timeline uint32
}

// Past describes whether the changes of an earlier term survived into the current term.
type Past int

// The possible outcomes for an earlier term.
const (
	Kept      Past = iota // all acknowledged changes still exist
	TakenBack             // some changes may have been lost, so their positions (sequence numbers) could be reused
	Foreign               // like TakenBack, and the term belongs to another cluster that may still write to the same sinks
)

// Options holds the dependencies of a Runner. All fields are required.
type Options struct {
	Store Store
	// Here returns the current term, and whether this node hosts the primary and therefore delivers to the sinks.
	Here func() (Term, bool)
	// Judge determines whether the changes of an earlier term survived.
	Judge func(earlier Term) Past
	Open  func(ctx context.Context, s pipeline.Sink) (pipeline.Writer, error)
	Tick  time.Duration // how often positions are assigned to new changes

	Logger   *slog.Logger
	Registry prometheus.Registerer
}

// Runner delivers changes to the sinks. It works only on the primary's node.
type Runner struct {
	Options

	sent    *prometheus.CounterVec            // the number of rows sent, by sink
	last    atomic.Pointer[[]pipeline.Status] // the latest status of the sinks; nil while this node is not the primary
	senders task.Workers[string, *sender]
	pruned  pruneHorizon // the positions up to which the outbox has been pruned
}

// New returns a Runner without touching the database.
func New(o Options) *Runner {
	r := &Runner{Options: o, sent: promauto.With(o.Registry).NewCounterVec(prometheus.CounterOpts{
		Name: "xpd_sink_rows_total", Help: "Number of rows that this node has sent to a sink.",
	}, []string{"sink"})}
	o.Registry.MustRegister(newGauges(r.statuses))
	return r
}

func (r *Runner) statuses() []pipeline.Status {
	if latest := r.last.Load(); latest != nil {
		return *latest
	}
	return nil
}

// Task returns the background task that sends changes to the sinks.
func (r *Runner) Task() task.Task {
	return task.Task{Name: "sinks", Interval: r.Tick, PauseFactor: 1, Step: r.step, Stop: r.stop, Findings: r.listFindings}
}

// Run runs the task by itself until ctx ends.
func (r *Runner) Run(ctx context.Context) error {
	return task.Run(ctx, r.Task(), func() bool { _, isPrimary := r.Here(); return isPrimary }, r.Logger)
}

// step assigns positions to new changes, deletes delivered changes, and updates the senders. A sender stores its own
// errors in the sink's status.
func (r *Runner) step(ctx context.Context) error {
	term, isPrimary := r.Here()
	if !isPrimary { // The term belongs to another node.
		return nil
	}
	s, err := r.Store.readSnapshot(ctx)
	if err == nil && s.Place != nil && (s.term != term || s.hasUnnumbered || slices.ContainsFunc(s.Sinks.Sinks, exceedsMaxBacklog)) {
		err = r.advanceStream(ctx, term, s)
	}
	if err == nil && s.term == term && s.horizon != r.pruned {
		err = r.prune(ctx, s.horizon)
	}
	if err == nil {
		r.syncSenders(ctx, s.Sinks.Sinks)
	}
	return err
}

func (r *Runner) stop() {
	r.last.Store(nil)
	r.senders.StopAll()
}

func exceedsMaxBacklog(s pipeline.Status) bool { return s.Backlog > s.MaxBacklog }

func sameDefinition(a, b pipeline.Sink) bool { return reflect.DeepEqual(a, b) }

// syncSenders runs one sender for each sink that is not paused, and stops all other senders.
func (r *Runner) syncSenders(ctx context.Context, sinks []pipeline.Status) {
	r.last.Store(&sinks)
	r.senders.RemoveFinished() // A sender finishes only after a panic.
	r.senders.StopUnless(func(f *sender) bool {
		return slices.ContainsFunc(sinks, func(s pipeline.Status) bool { return sameDefinition(s.Sink, f.def) && !s.Paused })
	})
	for _, s := range sinks {
		if f, running := r.senders.Get(s.Name); running {
			f.status.Store(&s)
		} else if !s.Paused {
			f = &sender{r: r, def: s.Sink}
			f.status.Store(&s)
			r.senders.Start(ctx, s.Name, f, f.run)
		}
	}
}

// prune deletes a limited number of outbox rows that no sink needs. It uses its own transaction, because advanceStream locks the
// row of the table stream, and a report may need that lock to determine its export offset (see At).
func (r *Runner) prune(ctx context.Context, horizon pruneHorizon) error {
	const maxRows = 20_000
	if r.pruned.generation != horizon.generation {
		r.pruned = pruneHorizon{generation: horizon.generation}
	}
	after, deleted := r.pruned.all, new(int64) // deleted is on the heap, because an abandoned attempt may still write to it
	err := transact(ctx, r.Store.DB, func(ctx context.Context, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, `
DELETE FROM outbox WHERE (SELECT generation FROM stream) = $1 AND id = ANY (ARRAY(
	SELECT id FROM outbox WHERE position > $2 AND position <= $4 AND (NOT deleted OR position <= $3) LIMIT $5))`,
			horizon.generation, after, horizon.all, horizon.exceptDeletions, maxRows)
		*deleted = tag.RowsAffected()
		return err
	})
	if err == nil && *deleted < maxRows {
		r.pruned = horizon
	}
	return err
}

// advanceStream assigns positions to new changes and drops backlogs that exceed their limit. In a new term, it only
// calls enterTerm.
func (r *Runner) advanceStream(ctx context.Context, term Term, snap snapshot) error {
	return transact(ctx, r.Store.DB, func(ctx context.Context, tx pgx.Tx) error {
		if snap.term != term {
			return r.enterTerm(ctx, tx, term)
		}
		tag, err := tx.Exec(ctx, `SELECT FROM stream WHERE timeline = `+timelineSQL+` FOR UPDATE`)
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
		head, _, err := assignPositions(ctx, tx, nil)
		for _, s := range snap.Sinks.Sinks {
			if err == nil && exceedsMaxBacklog(s) {
				r.Logger.WarnContext(ctx, "dropping a sink's backlog because it exceeds the limit; all rows will be backfilled again", "sink", s.Name, "bytes", s.Backlog)
				err = dropBacklog(ctx, tx, s.Name, head)
			}
		}
		return err
	})
}

// dropBacklog makes a sink skip its undelivered changes up to the position head, except deletions, and starts a full backfill.
// The sink counts as missing rows (State.Lacks) until that backfill ends.
func dropBacklog(ctx context.Context, tx pgx.Tx, name string, head int64) error {
	found, err := readSinks(ctx, tx, `WHERE name = $1 FOR UPDATE`, name)
	if err != nil || len(found) == 0 {
		return err
	}
	s := found[0]
	s.startBackfill(nil)
	s.State.Planned = nil
	s.SkipTo, s.State.Lacks, s.State.OverflowedAt = head, true, cmp.Or(s.State.OverflowedAt, new(time.Now().UTC()))
	return s.save(ctx, tx)
}

// enterTerm records that the positions are valid in a new term, or starts a new generation if changes may have been
// lost. A new generation restarts the positions at 0, and every sink is backfilled again. If the previous term belongs to
// another cluster (Foreign), enterTerm also pauses every sink.
func (r *Runner) enterTerm(ctx context.Context, tx pgx.Tx, term Term) error {
	sinks, err := lockAll(ctx, tx)
	if err != nil {
		return err
	}
	var previous Term
	err = tx.QueryRow(ctx, `SELECT epoch, timeline FROM stream WHERE `+timelineSQL+` = $1`, term.Timeline).Scan(&previous.Epoch, &previous.Timeline)
	if errors.Is(err, pgx.ErrNoRows) || previous == term { // this node is no longer the primary, or the term is already recorded
		return nil
	} else if err != nil {
		return err
	}
	// Epoch 0 means that no term is recorded yet. Either the stream is new, or a restore went back to a time before its first term. After
	// such a restore the sinks may have changes that no longer exist, so epoch 0 counts as TakenBack.
	outcome := TakenBack
	if previous.Epoch > 0 {
		outcome = r.Judge(previous)
	}
	if _, err := tx.Exec(ctx, `UPDATE stream SET epoch = $1, timeline = $2, open_xid = '0'`, term.Epoch, term.Timeline); err != nil || outcome == Kept {
		return err
	}
	_, err = tx.Exec(ctx, `
DELETE FROM outbox;
UPDATE stream SET generation = greatest(generation + 1, floor(extract(epoch FROM now()))), position = 0, bytes = 0`)
	for _, s := range sinks {
		var from *time.Time
		if previous.Epoch == 0 && s.State.Copy != nil {
			from = s.State.Copy.From
		}
		s.Position, s.SkipTo, s.State = 0, 0, sinkState{Paused: s.State.Paused, Lacks: true}
		s.startBackfill(from)
		if outcome == Foreign {
			s.State.Paused, s.State.FailingSince = true, new(time.Now().UTC())
			s.State.Error = "paused because this cluster was restored from another cluster's backup: " +
				"run xpd sink resume unless the other cluster still writes to the sink"
		}
		err = errors.Join(err, s.save(ctx, tx))
	}
	return err
}
