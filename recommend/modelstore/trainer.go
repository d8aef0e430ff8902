package modelstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/recommend"
	"github.com/xpd-platform/xpd/recommend/wire"
)

// partBytes is the size of the parts in which an encoded model is stored, each in its own transaction.
const partBytes = 256 << 10

// Trainer trains the models of a Server that are due, one at a time and on one CPU.
type Trainer struct {
	Server *Server
	Here   func() bool // Here reports whether this node hosts the primary. A training ends when the primary moves.
}

// Task returns the background task that trains the models. The Server must run too.
func (t Trainer) Task() task.Task {
	return task.Task{Name: "training", Interval: t.Server.o.Tick, Throttled: true, Step: t.trainDueModels}
}

// Run runs the task by itself until ctx ends.
func (t Trainer) Run(ctx context.Context) error {
	return task.Run(ctx, t.Task(), t.Here, t.Server.o.Logger)
}

func (t Trainer) trainDueModels(ctx context.Context) error {
	o, v := t.Server.o, t.Server.snapshot.Load()
	if v == nil {
		return nil
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(v.states)) {
		if state := v.states[name]; !state.Due(o.Now()) || !t.Here() {
			continue
		}
		run := &training{Trainer: t, o: o, name: name, id: rand.Text()}
		if err := run.run(ctx); err != nil && !isSuperseded(err) {
			errs = append(errs, fmt.Errorf("model %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// isSuperseded reports whether err means that the model was removed or changed, or that another node took over the training.
func isSuperseded(err error) bool {
	removed, _ := errors.AsType[*recommend.NotFoundError](err)
	return removed != nil || errors.Is(err, recommend.ErrSuperseded)
}

// training is one training run of a model.
type training struct {
	Trainer

	o        Options
	name, id string                 // the model's name, and the random ID of this run
	progress atomic.Pointer[string] // the current step, which watch saves in the model's state
}

func (t *training) update(ctx context.Context, change func(*recommend.State) error) error {
	return updateState(ctx, t.o.DB, t.name, change)
}

func (t *training) setProgress(step string) { t.progress.Store(&step) }

// run executes the training. An interrupted run stays in the model's state, so that the next trainer starts the
// training again.
func (t *training) run(ctx context.Context) error {
	var settings wire.ModelSettings
	err := t.update(ctx, func(s *recommend.State) error {
		settings = s.Settings
		return s.Begin(t.id, t.o.Now())
	})
	if err != nil {
		return err
	}
	var watcher sync.WaitGroup
	runCtx, stop := context.WithCancelCause(ctx)
	worker := "the training of model " + t.name
	watcher.Go(func() { stop(panics.Catch(ctx, worker, func() error { return t.watch(runCtx) })) })
	var version wire.ModelVersion
	err = panics.Catch(ctx, worker, func() (err error) { // A recorded failure lets the other models train.
		version, err = t.trainAndStore(runCtx, settings)
		return err
	})
	interruption := context.Cause(runCtx)
	stop(nil)
	watcher.Wait()
	switch {
	case interruption != nil:
		return interruption
	case err != nil:
		return errors.Join(err, t.Server.refreshAfter(ctx, t.update(ctx, func(s *recommend.State) error { return s.Fail(t.id, err.Error(), t.o.Now()) })))
	}
	if err := t.update(ctx, func(s *recommend.State) error { return s.TakeOver(t.id, version, t.o.Now()) }); err != nil {
		return err
	}
	t.o.Logger.InfoContext(ctx, "model trained", "model", t.name, "people", version.People, "items", version.Items)
	return t.Server.refresh(ctx)
}

// watch periodically saves the training's progress. It returns the reason when the training must end.
func (t *training) watch(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-poll.Tick(t.o.Tick):
		}
		if !t.Here() {
			return recommend.ErrSuperseded
		}
		if step := t.progress.Load(); step != nil {
			if err := t.update(ctx, func(s *recommend.State) error { return s.Progress(t.id, *step) }); isSuperseded(err) {
				return err
			}
		}
	}
}

// trainAndStore trains a model and stores its parts. The new version does not serve yet.
func (t *training) trainAndStore(ctx context.Context, settings wire.ModelSettings) (wire.ModelVersion, error) {
	t.setProgress("reading events")
	data, err := t.readTrainingData(ctx, settings)
	if err != nil {
		return wire.ModelVersion{}, fmt.Errorf("read events: %w", err)
	}
	model, version, err := recommend.Train(data, recommend.Watcher{Step: t.setProgress, GoOn: func() error { return throttle.Yield(ctx) }})
	if err != nil {
		return version, err
	}
	t.setProgress("storing the model")
	encoded, err := model.Encode()
	if err != nil {
		return version, err
	}
	for no, part := range slices.Collect(slices.Chunk(encoded, partBytes)) {
		if err := throttle.Yield(ctx); err != nil {
			return version, err
		}
		err := pgtx.Write(ctx, t.o.DB, func(ctx context.Context, tx pgx.Tx) error {
			if err := updateStateTx(ctx, tx, t.name, func(s *recommend.State) error { return s.Progress(t.id, *t.progress.Load()) }); err != nil {
				return err
			}
			_, err := tx.Exec(ctx, `INSERT INTO model_part VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING`, t.name, t.id, no, part)
			return err
		})
		if err != nil {
			return version, fmt.Errorf("store the model: %w", err)
		}
	}
	return version, nil
}

// trainingDataSQL reads the interactions of all users, ordered by user key. The keys are hashes, so the order is
// effectively random. It omits the users that reports exclude, such as staff.
const trainingDataSQL = `
SELECT person, item, type, count(*), max(occurred_at), unsigned
FROM (
	SELECT coalesce(a.person, e.unit_key) AS person, (` + itemSQL + `) COLLATE "C" AS item, (` + typeSQL + `) COLLATE "C" AS type,
		e.occurred_at, ` + unsignedSQL + ` AS unsigned
	FROM event e
	LEFT JOIN alias a ON a.unit_key = e.unit_key
	WHERE e.type = ANY ($1) AND e.occurred_at >= $2 AND e.properties ? '` + wire.ItemProperty + `'
) e
WHERE item IS NOT NULL
	AND NOT EXISTS (SELECT FROM exclusion x LEFT JOIN alias a ON a.unit_key = x.unit_key WHERE coalesce(a.person, x.unit_key) = e.person)
GROUP BY person, item, type, unsigned
ORDER BY person`

// standbyDB is a DB that can run long reads on a standby. tables lists the tables that fn reads, separated by commas.
type standbyDB interface {
	ReadLong(ctx context.Context, tables string, fn func(ctx context.Context, c *pgx.Conn) error) error
}

func (t *training) readTrainingData(ctx context.Context, settings wire.ModelSettings) (*recommend.Data, error) {
	types := append(slices.Clone(settings.From), wire.EventBought, wire.EventReturned)
	since := t.o.Now().AddDate(0, 0, -settings.Days)
	var g *recommend.Gatherer
	read := func(ctx context.Context, c *pgx.Conn) error {
		g = recommend.NewGatherer(settings, recommend.DefaultLimits())
		rows, err := c.Query(ctx, trainingDataSQL, pgx.QueryExecModeDescribeExec, types, since)
		if err != nil {
			return err
		}
		var user, last [16]byte
		var interaction recommend.Deed
		users := 0
		_, err = pgx.ForEachRow(rows, []any{&user, &interaction.Item, &interaction.Type, &interaction.Count, &interaction.Last, &interaction.Unsigned}, func() error {
			if user != last {
				g.EndPerson()
				if last, users = user, users+1; users%10_000 == 0 {
					t.setProgress("reading events (" + words.CountNoun(users, "unit") + " so far)")
				}
			}
			g.Add(interaction)
			return nil
		})
		return cmp.Or(err, rows.Err())
	}
	var err error
	if db, ok := t.o.DB.(standbyDB); ok {
		err = db.ReadLong(ctx, `alias, event, exclusion`, read)
	} else {
		err = t.o.DB.Read(ctx, read)
	}
	if err != nil {
		return nil, err
	}
	return g.Data(), nil
}
