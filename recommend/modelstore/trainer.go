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

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/recommend"
)

const partBytes = 256 << 10

// Trainer trains the models of a Server that are due, one at a time and on one processor.
type Trainer struct {
	Server *Server
	Here   func() bool // whether this node is the one that does
}

// Run works until ctx ends, beside the Server's Run.
func (t Trainer) Run(ctx context.Context) error {
	o := t.Server.o
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-poll.Tick(o.Tick):
		}
		v := t.Server.view.Load()
		if v == nil {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(v.states)) {
			if state := v.states[name]; !state.Due(o.Now()) || !t.Here() {
				continue
			}
			run := &training{Trainer: t, o: o, name: name, id: rand.Text()}
			if err := run.do(ctx); err != nil && ctx.Err() == nil && !superseded(err) {
				o.Logger.WarnContext(ctx, "a model was not trained", "model", name, "error", err)
			}
		}
	}
}

func superseded(err error) bool {
	removed, _ := errors.AsType[*recommend.NotFoundError](err)
	return removed != nil || errors.Is(err, recommend.ErrSuperseded)
}

// training is one run.
type training struct {
	Trainer

	o        Options
	name, id string
	doing    atomic.Pointer[string]
}

func (t *training) update(ctx context.Context, change func(*recommend.State) error) error {
	return update(ctx, t.o.DB, t.name, change)
}

func (t *training) say(doing string) { t.doing.Store(&doing) }

// do leaves its run in the state if it is cut off, for whichever node trains next.
func (t *training) do(ctx context.Context) error {
	var settings client.ModelSettings
	err := t.update(ctx, func(s *recommend.State) error {
		settings = s.Settings
		return s.Begin(t.id, t.o.Now())
	})
	if err != nil {
		return err
	}
	var watcher sync.WaitGroup
	during, stop := context.WithCancelCause(ctx)
	watcher.Go(func() { stop(t.watch(during)) })
	made, err := t.make(during, settings)
	cutOff := context.Cause(during)
	stop(nil)
	watcher.Wait()
	switch {
	case cutOff != nil:
		return cutOff
	case err != nil:
		return errors.Join(err, t.Server.follow(ctx, t.update(ctx, func(s *recommend.State) error { return s.Fail(t.id, err.Error(), t.o.Now()) })))
	}
	if err := t.update(ctx, func(s *recommend.State) error { return s.TakeOver(t.id, made, t.o.Now()) }); err != nil {
		return err
	}
	t.o.Logger.InfoContext(ctx, "a model was trained", "model", t.name, "people", made.People, "items", made.Items)
	return t.Server.refresh(ctx)
}

// watch tells of the progress, and returns why the training should end.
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
		if doing := t.doing.Load(); doing != nil {
			if err := t.update(ctx, func(s *recommend.State) error { return s.Progress(t.id, *doing) }); superseded(err) {
				return err
			}
		}
	}
}

// make stores a model that serves nobody yet.
func (t *training) make(ctx context.Context, settings client.ModelSettings) (client.ModelVersion, error) {
	t.say("reads events")
	data, err := t.gather(ctx, settings)
	if err != nil {
		return client.ModelVersion{}, fmt.Errorf("read events: %w", err)
	}
	model, made, err := recommend.Train(data, recommend.Watcher{Step: t.say, GoOn: ctx.Err})
	if err != nil {
		return made, err
	}
	t.say("stores the model")
	whole, err := model.Encode()
	if err != nil {
		return made, err
	}
	for no, part := range slices.Collect(slices.Chunk(whole, partBytes)) {
		err := inTx(ctx, t.o.DB, func(ctx context.Context, tx pgx.Tx) error {
			if err := step(ctx, tx, t.name, func(s *recommend.State) error { return s.Progress(t.id, *t.doing.Load()) }); err != nil {
				return err
			}
			_, err := tx.Exec(ctx, `INSERT INTO model_part VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING`, t.name, t.id, no, part)
			return err
		})
		if err != nil {
			return made, fmt.Errorf("store the model: %w", err)
		}
	}
	return made, nil
}

// allDeedsSQL goes by people, whose keys are hashes and so in no order that means anything. It
// leaves out those whom no report counts, such as staff.
const allDeedsSQL = `
SELECT person, item, type, count(*), max(occurred_at), unsigned
FROM (
	SELECT coalesce(a.person, e.unit_key) AS person, (` + itemSQL + `) COLLATE "C" AS item, (` + typeSQL + `) COLLATE "C" AS type,
		e.occurred_at, ` + unsignedSQL + ` AS unsigned
	FROM event e
	LEFT JOIN alias a ON a.unit_key = e.unit_key
	WHERE e.type = ANY ($1) AND e.occurred_at >= $2 AND e.properties ? '` + client.ItemProperty + `'
) e
WHERE item IS NOT NULL
	AND NOT EXISTS (SELECT FROM exclusion x LEFT JOIN alias a ON a.unit_key = x.unit_key WHERE coalesce(a.person, x.unit_key) = e.person)
GROUP BY person, item, type, unsigned
ORDER BY person`

// standbyDB is a DB that need not keep the primary busy with what takes long.
type standbyDB interface {
	ReadLong(ctx context.Context, tables string, fn func(ctx context.Context, c *pgx.Conn) error) error
}

func (t *training) gather(ctx context.Context, settings client.ModelSettings) (*recommend.Data, error) {
	types := append(slices.Clone(settings.From), client.EventBought, client.EventReturned)
	since := t.o.Now().AddDate(0, 0, -settings.Days)
	var g *recommend.Gatherer
	read := func(ctx context.Context, c *pgx.Conn) error {
		g = recommend.NewGatherer(settings, recommend.DefaultLimits())
		rows, err := c.Query(ctx, allDeedsSQL, pgx.QueryExecModeDescribeExec, types, since)
		if err != nil {
			return err
		}
		var person, last [16]byte
		var one recommend.Deed
		people := 0
		_, err = pgx.ForEachRow(rows, []any{&person, &one.Item, &one.Type, &one.Count, &one.Last, &one.Unsigned}, func() error {
			if person != last {
				g.EndPerson()
				if last, people = person, people+1; people%10_000 == 0 {
					t.say("has read the events of " + words.Counted(people, "unit"))
				}
			}
			g.Add(one)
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
