package modelstore

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/recommend"
)

// Options configures a Server. All are required but Patience.
type Options struct {
	DB          pgstore.DB
	Definitions pgstore.Beside
	Ready       func() error  // why the database is not worth waiting for now, or nil
	Tick        time.Duration // between two looks at the models
	Patience    time.Duration // of an answer with the events of its unit; 0: 250 ms
	Now         func() time.Time
	Logger      *slog.Logger
	Registry    prometheus.Registerer
}

// Server answers from the models in memory, while Run runs.
type Server struct {
	o       Options
	deeds   *deeds
	answers *prometheus.CounterVec
	scratch sync.Pool

	turn  chan struct{} // of who refreshes
	begun atomic.Int64  // refreshes
	view  atomic.Pointer[view]
}

// view is all models and rules at one moment. It never changes.
type view struct {
	no          int64 // of its refresh
	definitions int64 // their version before it was read
	states      map[string]recommend.State
	served      map[string]served // of those that were trained

	stamps string // of the rules
	rules  []client.ItemRule
}

type served struct {
	recommend.Version

	model  *recommend.Model
	barred recommend.Barred
}

// New returns a Server without touching the database.
func New(o Options) *Server {
	o.Patience = cmp.Or(o.Patience, 250*time.Millisecond)
	s := &Server{o: o, deeds: newDeeds(o), turn: make(chan struct{}, 1)}
	s.scratch.New = func() any { return new([]float32) }
	s.answers = register(s)
	return s
}

// Run follows the models until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	var readers sync.WaitGroup
	defer readers.Wait()
	for range maxReads {
		readers.Go(func() { s.deeds.run(ctx) })
	}
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-poll.Tick(s.o.Tick):
		}
		version := s.o.Definitions.Version()
		s.deeds.sweep()
		if v := s.view.Load(); version == 0 || v != nil && len(v.states) == 0 && v.definitions == version {
			continue
		}
		err := s.refresh(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			s.o.Logger.WarnContext(ctx, "models cannot be followed", "error", err)
		}
		failing = err != nil
	}
}

// refresh loads what has changed. One that begins after the call will do for all who wait.
func (s *Server) refresh(ctx context.Context) error {
	before := s.begun.Load()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	old := cmp.Or(s.view.Load(), &view{})
	if old.no > before {
		return nil
	}
	next := &view{no: s.begun.Add(1), definitions: s.o.Definitions.Version()}
	var stored map[string][]byte
	err := s.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		oneMoment := pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}
		return pgx.BeginTxFunc(ctx, c, oneMoment, func(tx pgx.Tx) (err error) {
			stored, err = next.read(ctx, tx, old)
			return err
		})
	})
	if err != nil {
		return fmt.Errorf("read models: %w", err)
	}
	next.served = map[string]served{}
	for name, state := range next.states {
		if state.Serving == nil {
			continue
		}
		one := old.served[name]
		if data, changed := stored[name]; changed {
			// One that cannot be read keeps no other from being followed, and is not read again.
			one.ID = state.Serving.ID
			if model, err := recommend.Decode(data); err != nil {
				s.o.Logger.ErrorContext(ctx, "a model is damaged: train it again", "model", name, "error", err)
			} else {
				one = served{Version: *state.Serving, model: model}
			}
		}
		if one.model != nil && (one.barred == nil || next.stamps != old.stamps) {
			one.barred = one.model.Bar(name, next.rules)
		}
		next.served[name] = one
	}
	s.view.Store(next)
	return nil
}

// read fills in states and rules, and returns the versions that old lacks.
func (v *view) read(ctx context.Context, tx pgx.Tx, old *view) (stored map[string][]byte, err error) {
	if v.states, err = readStates(ctx, tx); err != nil || len(v.states) == 0 {
		return nil, err
	}
	if err := tx.QueryRow(ctx, `SELECT coalesce(string_agg(stamp, '' ORDER BY name), '') FROM item_rule`).Scan(&v.stamps); err != nil {
		return nil, err
	}
	if v.rules = old.rules; v.stamps != old.stamps {
		if v.rules, err = readRules(ctx, tx); err != nil {
			return nil, err
		}
	}
	stored = map[string][]byte{}
	for name, state := range v.states {
		if state.Serving == nil || state.Serving.ID == old.served[name].ID {
			continue
		}
		rows, err := tx.Query(ctx, `SELECT data FROM model_part WHERE model = $1 AND run = $2 ORDER BY no`, name, state.Serving.ID)
		if err != nil {
			return nil, err
		}
		var whole, part []byte
		_, err = pgx.ForEachRow(rows, []any{&part}, func() error {
			whole = append(whole, part...)
			return nil
		})
		if err := cmp.Or(err, rows.Err()); err != nil {
			return nil, err
		}
		stored[name] = whole
	}
	return stored, nil
}

// lookUp returns a model. What it would answer if that is missing or untrained may be a moment
// old, and is worth a look: whoever has waited for a first training asks at once, and any node.
func (s *Server) lookUp(ctx context.Context, name string) (served, error) {
	v := s.view.Load()
	if v == nil {
		if err := s.refresh(ctx); err != nil {
			return served{}, err
		}
	} else if v.served[name].model == nil && s.o.Ready() == nil {
		brief, cancel := context.WithTimeout(ctx, s.o.Patience)
		defer cancel()
		_ = s.refresh(brief) // what is known must do then, and Run tells of the trouble
	}
	v = s.view.Load()
	if _, known := v.states[name]; !known {
		return served{}, notFound(name, v.states)
	}
	return v.served[name], nil
}

// Recommend expects a query that is valid and complete.
func (s *Server) Recommend(ctx context.Context, q client.RecommendQuery, why bool) (client.Recommendations, error) {
	one, err := s.lookUp(ctx, q.Model)
	if err != nil {
		return client.Recommendations{}, err
	}
	answer := client.Recommendations{Unit: q.Unit, Model: q.Model, Version: one.Version.Version, Items: []client.Recommended{}}
	if one.model != nil {
		deeds, fresh := s.deeds.of(ctx, experiment.Unit(q.Unit).Key())
		scratch, _ := s.scratch.Get().(*[]float32)
		defer s.scratch.Put(scratch)
		answer.Stale = !fresh
		answer.Items = one.model.Recommend(recommend.Question{
			Deeds: deeds, Items: q.Items, Exclude: q.Exclude, Barred: one.barred, Limit: q.Limit, Now: s.o.Now(), Why: why, Scratch: scratch,
		})
	}
	s.answers.WithLabelValues(q.Model, resultOf(answer)).Inc()
	return answer, nil
}
