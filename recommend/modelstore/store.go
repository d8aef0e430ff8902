package modelstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/recommend"
	"github.com/xpd-platform/xpd/recommend/wire"
)

// Store manages models. A change is in effect on this node when the call returns, and on other nodes within a second or
// two.
type Store struct{ s *Server }

// Store returns the Store for the models of s.
func (s *Server) Store() Store { return Store{s} }

type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

func readStates(ctx context.Context, q querier) (map[string]recommend.State, error) {
	rows, err := q.Query(ctx, `SELECT name, state FROM model`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	states := map[string]recommend.State{}
	for rows.Next() {
		var name string
		var state recommend.State
		if err := rows.Scan(&name, &state); err != nil {
			return nil, err
		}
		states[name] = state
	}
	return states, rows.Err()
}

func notFound[T any](name string, models map[string]T) error {
	return &recommend.NotFoundError{Name: name, Others: slices.Sorted(maps.Keys(models))}
}

// List returns all models, sorted by name.
func (s Store) List(ctx context.Context) ([]wire.Model, error) {
	var states map[string]recommend.State
	err := s.s.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		states, err = readStates(ctx, c)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read models: %w", err)
	}
	models := []wire.Model{}
	for _, name := range slices.Sorted(maps.Keys(states)) {
		state := states[name]
		models = append(models, state.Shown(name))
	}
	return models, nil
}

// updateStateTx changes the state of a model within tx, and deletes the chunks of encoded model versions that the new state does not
// reference.
func updateStateTx(ctx context.Context, tx pgx.Tx, name string, change func(*recommend.State) error) error {
	var state recommend.State
	err := tx.QueryRow(ctx, `SELECT state FROM model WHERE name = $1 FOR NO KEY UPDATE`, name).Scan(&state)
	if errors.Is(err, pgx.ErrNoRows) {
		var states map[string]recommend.State
		if states, err = readStates(ctx, tx); err == nil {
			err = notFound(name, states)
		}
	}
	if err != nil {
		return err
	}
	if err := change(&state); err != nil {
		return err
	}
	var b pgx.Batch
	b.Queue(`UPDATE model SET state = $2 WHERE name = $1`, name, state)
	b.Queue(`DELETE FROM model_part WHERE model = $1 AND run <> ALL ($2)`, name, state.Kept())
	return tx.SendBatch(ctx, &b).Close()
}

func updateState(ctx context.Context, db pgstore.DB, name string, change func(*recommend.State) error) error {
	return pgtx.Write(ctx, db, func(ctx context.Context, tx pgx.Tx) error { return updateStateTx(ctx, tx, name, change) })
}

// refreshAfter returns err if a change has failed. Otherwise it refreshes this node's snapshot, so that the change
// takes effect.
func (s *Server) refreshAfter(ctx context.Context, err error) error {
	if err != nil {
		return err
	}
	return s.refresh(ctx)
}

// Apply creates or changes a model.
func (s Store) Apply(ctx context.Context, name string, settings wire.ModelSettings) error {
	settings, err := recommend.Complete(name, settings)
	if err != nil {
		return err
	}
	apply := func(state *recommend.State) error { //nolint:unparam // other callers of updateState can fail
		state.Apply(settings)
		return nil
	}
	err = updateState(ctx, s.s.o.DB, name, apply)
	if missing, ok := errors.AsType[*recommend.NotFoundError](err); ok && missing != nil {
		err = s.s.o.Definitions.Change(ctx, func(ctx context.Context, tx pgx.Tx) error {
			const sql = `INSERT INTO model SELECT $1, '{}' WHERE (SELECT count(*) FROM model) < $2 ON CONFLICT DO NOTHING`
			if _, err := tx.Exec(ctx, sql, name, recommend.MaxModels); err != nil {
				return err
			}
			return updateStateTx(ctx, tx, name, apply)
		})
	}
	if missing, ok := errors.AsType[*recommend.NotFoundError](err); ok {
		return tooManyError(len(missing.Others), "models")
	}
	return s.s.refreshAfter(ctx, err)
}

func tooManyError(n int, noun string) error {
	return &experiment.InvalidError{Field: "name", Reason: fmt.Sprintf("cannot be added, because the cluster already has the maximum of %d %s: remove one first", n, noun)}
}

// Train requests a training.
func (s Store) Train(ctx context.Context, name string) error {
	return s.s.refreshAfter(ctx, updateState(ctx, s.s.o.DB, name, func(state *recommend.State) error {
		state.Ask()
		return nil
	}))
}

// Serve selects which of the two stored versions serves recommendations.
func (s Store) Serve(ctx context.Context, name string, version int) error {
	return s.s.refreshAfter(ctx, updateState(ctx, s.s.o.DB, name, func(state *recommend.State) error { return state.Serve(version) }))
}

// Remove deletes a model, and succeeds if the model does not exist. It refuses to delete a model that an experiment's
// treatment names in a parameter whose name contains "model".
func (s Store) Remove(ctx context.Context, name string) error {
	// For each experiment, this lists the parameters whose value is the model's name.
	parameters := s.s.o.Definitions.Giving(experiment.StringValue(name))
	for _, key := range slices.Sorted(maps.Keys(parameters)) {
		if slices.ContainsFunc(parameters[key], func(param string) bool { return strings.Contains(strings.ToLower(param), "model") }) {
			return &experiment.InvalidError{Field: "name", Reason: fmt.Sprintf(
				"%q is used by the experiment or flag %q, whose users would get no recommendations: change that parameter, or archive the experiment first", name, key)}
		}
	}
	return s.s.execAndRefresh(ctx, `DELETE FROM model WHERE name = $1`, name)
}

func (s *Server) execAndRefresh(ctx context.Context, sql, name string) error {
	return s.refreshAfter(ctx, s.o.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, sql, name)
		return err
	}))
}

// Rules manages the item rules. Changes take effect as quickly as those of Store.
type Rules struct{ s *Server }

// Rules returns the Rules for s.
func (s *Server) Rules() Rules { return Rules{s} }

// List returns all rules, sorted by name.
func (r Rules) List(ctx context.Context) (rules []wire.ItemRule, err error) {
	err = r.s.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rules, err = readRules(ctx, c)
		return err
	})
	return rules, err
}

func readRules(ctx context.Context, q querier) ([]wire.ItemRule, error) {
	rows, err := q.Query(ctx, `SELECT rule FROM item_rule ORDER BY name`)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[wire.ItemRule])
}

const setRuleSQL = `
INSERT INTO item_rule
SELECT $1, $2, $3 WHERE (SELECT count(*) FROM item_rule WHERE name <> $1) < $4
ON CONFLICT (name) DO UPDATE SET stamp = excluded.stamp, rule = excluded.rule`

// Set creates or replaces a rule.
func (r Rules) Set(ctx context.Context, rule wire.ItemRule) error {
	if err := recommend.CheckRule(rule); err != nil {
		return err
	}
	return r.s.refreshAfter(ctx, r.s.o.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		tag, err := c.Exec(ctx, setRuleSQL, rule.Name, rand.Text(), rule, recommend.MaxRules)
		if err == nil && tag.RowsAffected() == 0 {
			err = tooManyError(recommend.MaxRules, "rules")
		}
		return err
	}))
}

// Remove deletes a rule, and succeeds if the rule does not exist.
func (r Rules) Remove(ctx context.Context, name string) error {
	return r.s.execAndRefresh(ctx, `DELETE FROM item_rule WHERE name = $1`, name)
}
