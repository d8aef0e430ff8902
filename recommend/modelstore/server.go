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
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/recommend"
	"github.com/xpd-platform/xpd/recommend/wire"
)

// Options configures a Server. All fields are required except Patience.
type Options struct {
	DB          pgstore.DB
	Definitions pgstore.Beside // access to the experiment definitions and their version
	Ready       func() error   // returns an error if the database is currently unavailable, so that requests do not wait for it
	Tick        time.Duration  // the interval at which the models are polled
	Patience    time.Duration  // the timeout for reading a unit's events during a request; 0 means 250 ms
	Now         func() time.Time
	Logger      *slog.Logger
	Registry    prometheus.Registerer
}

// Server serves recommendations from models in memory. It needs Run to be running.
type Server struct {
	o            Options
	interactions *interactionCache
	results      *prometheus.CounterVec // the number of responses, by model and by classifyResult
	scratch      sync.Pool              // buffers for recommend.Question.Scratch

	refreshLock  chan struct{} // serializes refreshes
	refreshCount atomic.Int64  // the number of refreshes started
	snapshot     atomic.Pointer[snapshot]
}

// snapshot is an immutable view of all models and rules.
type snapshot struct {
	seq         int64 // the number of the refresh that created the snapshot
	definitions int64 // the version of the experiment definitions before the snapshot was read
	states      map[string]recommend.State
	served      map[string]servedModel // the serving versions of the trained models

	ruleStamps string // the concatenated random revision IDs of all item rules; changes whenever a rule changes
	rules      []wire.ItemRule
}

type servedModel struct {
	recommend.Version

	model  *recommend.Model
	barred recommend.Barred // the items that item rules exclude
}

// New returns a Server. It does not access the database.
func New(o Options) *Server {
	o.Patience = cmp.Or(o.Patience, 250*time.Millisecond)
	s := &Server{o: o, interactions: newInteractionCache(o), refreshLock: make(chan struct{}, 1)}
	s.scratch.New = func() any { return new([]float32) }
	s.results = registerMetrics(s)
	return s
}

// Run keeps the models and the interaction cache up to date until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	var readers sync.WaitGroup
	defer readers.Wait()
	for range maxReads {
		readers.Go(func() { panics.Loop(ctx, "the interaction cache", s.interactions.run) })
	}
	return panics.Restart(ctx, "the refresh of models", s.followModels)
}

// followModels loads changed models until ctx ends.
func (s *Server) followModels(ctx context.Context) error {
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-poll.PaceOf(ctx).Tick(s.o.Tick):
		}
		version := s.o.Definitions.Version()
		s.interactions.evictExpired()
		v := s.snapshot.Load()
		unchangedWithoutModels := v != nil && len(v.states) == 0 && v.definitions == version
		if version == 0 || unchangedWithoutModels {
			continue
		}
		err := s.refresh(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			s.o.Logger.WarnContext(ctx, "failed to refresh the recommendation models", "error", err)
		}
		failing = err != nil
	}
}

// refresh loads the models and rules that have changed. Concurrent callers share a refresh, provided that it started
// after their call.
func (s *Server) refresh(ctx context.Context) error {
	before := s.refreshCount.Load()
	select {
	case s.refreshLock <- struct{}{}:
		defer func() { <-s.refreshLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	old := cmp.Or(s.snapshot.Load(), &snapshot{})
	if old.seq > before {
		return nil
	}
	next := &snapshot{seq: s.refreshCount.Add(1), definitions: s.o.Definitions.Version()}
	var stored map[string][]byte
	err := pgtx.ReadSnapshot(ctx, s.o.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		stored, err = next.read(ctx, tx, old)
		return err
	})
	if err != nil {
		return fmt.Errorf("read models: %w", err)
	}
	next.served = map[string]servedModel{}
	for name, state := range next.states {
		if state.Serving == nil {
			continue
		}
		served := old.served[name]
		if data, changed := stored[name]; changed {
			// A damaged model must not block the other models. Recording its ID prevents it from being read again.
			served.ID = state.Serving.ID
			if model, err := recommend.Decode(data); err != nil {
				s.o.Logger.ErrorContext(ctx, "a stored model is damaged; retrain the model with xpd model train", "model", name, "error", err)
			} else {
				served = servedModel{Version: *state.Serving, model: model}
			}
		}
		if served.model != nil && (served.barred == nil || next.ruleStamps != old.ruleStamps) {
			served.barred = served.model.Bar(name, next.rules)
		}
		next.served[name] = served
	}
	s.snapshot.Store(next)
	return nil
}

// read loads the states and rules into v, and returns the encoded serving versions that old does not have.
func (v *snapshot) read(ctx context.Context, tx pgx.Tx, old *snapshot) (stored map[string][]byte, err error) {
	if v.states, err = readStates(ctx, tx); err != nil || len(v.states) == 0 {
		return nil, err
	}
	if err := tx.QueryRow(ctx, `SELECT coalesce(string_agg(stamp, '' ORDER BY name), '') FROM item_rule`).Scan(&v.ruleStamps); err != nil {
		return nil, err
	}
	if v.rules = old.rules; v.ruleStamps != old.ruleStamps {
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
		var encoded, part []byte
		_, err = pgx.ForEachRow(rows, []any{&part}, func() error {
			encoded = append(encoded, part...)
			return nil
		})
		if err := cmp.Or(err, rows.Err()); err != nil {
			return nil, err
		}
		stored[name] = encoded
	}
	return stored, nil
}

// findServedModel returns the serving version of a model. If the model seems missing or untrained, it refreshes first, because a
// client that has waited for the first training may immediately query any node.
func (s *Server) findServedModel(ctx context.Context, name string) (servedModel, error) {
	v := s.snapshot.Load()
	if v == nil {
		if err := s.refresh(ctx); err != nil {
			return servedModel{}, err
		}
	} else if v.served[name].model == nil && s.o.Ready() == nil {
		timeoutCtx, cancel := context.WithTimeout(ctx, s.o.Patience)
		defer cancel()
		_ = s.refresh(timeoutCtx) // after an error, use the existing snapshot; Run logs the problem
	}
	v = s.snapshot.Load()
	if _, known := v.states[name]; !known {
		return servedModel{}, notFound(name, v.states)
	}
	return v.served[name], nil
}

// Recommend returns recommendations for a query, which must be validated and have its defaults filled in. If explain is
// true, each item lists the items that led to it.
func (s *Server) Recommend(ctx context.Context, q client.RecommendQuery, explain bool) (client.Recommendations, error) {
	served, err := s.findServedModel(ctx, q.Model)
	if err != nil {
		return client.Recommendations{}, err
	}
	response := client.Recommendations{Unit: q.Unit, Model: q.Model, Version: served.Version.Version, Items: []wire.Recommended{}}
	if served.model != nil {
		interactions, fresh := s.interactions.load(ctx, experiment.Unit(q.Unit).Key())
		scratch, _ := s.scratch.Get().(*[]float32)
		defer s.scratch.Put(scratch)
		response.Stale = !fresh
		response.Items = served.model.Recommend(recommend.Question{
			Deeds: interactions, Items: q.Items, Exclude: q.Exclude, Barred: served.barred, Limit: q.Limit, Now: s.o.Now(), Why: explain, Scratch: scratch,
		})
	}
	s.results.WithLabelValues(q.Model, classifyResult(response)).Inc()
	return response, nil
}
