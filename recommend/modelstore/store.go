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

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/recommend"
)

// Store changes models. When a call returns, this node answers accordingly; the others do within a second or two.
type Store struct{ s *Server }

// Store returns what changes the models of s.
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
	all := map[string]recommend.State{}
	for rows.Next() {
		var name string
		var state recommend.State
		if err := rows.Scan(&name, &state); err != nil {
			return nil, err
		}
		all[name] = state
	}
	return all, rows.Err()
}

func notFound[T any](name string, all map[string]T) error {
	return &recommend.NotFoundError{Name: name, Others: slices.Sorted(maps.Keys(all))}
}

// List returns all, by their names.
func (s Store) List(ctx context.Context) ([]client.Model, error) {
	var states map[string]recommend.State
	err := s.s.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		states, err = readStates(ctx, c)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read models: %w", err)
	}
	all := []client.Model{}
	for _, name := range slices.Sorted(maps.Keys(states)) {
		state := states[name]
		all = append(all, state.Shown(name))
	}
	return all, nil
}

// step changes the state of a model, and deletes the parts that it does not name.
func step(ctx context.Context, tx pgx.Tx, name string, change func(*recommend.State) error) error {
	var state recommend.State
	err := tx.QueryRow(ctx, `SELECT state FROM model WHERE name = $1 FOR NO KEY UPDATE`, name).Scan(&state)
	if errors.Is(err, pgx.ErrNoRows) {
		var all map[string]recommend.State
		if all, err = readStates(ctx, tx); err == nil {
			err = notFound(name, all)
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

func inTx(ctx context.Context, db pgstore.DB, fn func(context.Context, pgx.Tx) error) error {
	return db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error { return fn(ctx, tx) })
	})
}

func update(ctx context.Context, db pgstore.DB, name string, change func(*recommend.State) error) error {
	return inTx(ctx, db, func(ctx context.Context, tx pgx.Tx) error { return step(ctx, tx, name, change) })
}

// follow passes on the error of a change, or waits until this node goes by it.
func (s *Server) follow(ctx context.Context, err error) error {
	if err != nil {
		return err
	}
	return s.refresh(ctx)
}

// Apply makes or changes a model.
func (s Store) Apply(ctx context.Context, name string, settings client.ModelSettings) error {
	settings, err := recommend.Complete(name, settings)
	if err != nil {
		return err
	}
	apply := func(state *recommend.State) error { //nolint:unparam // other steps can fail
		state.Apply(settings)
		return nil
	}
	err = update(ctx, s.s.o.DB, name, apply)
	if missing, ok := errors.AsType[*recommend.NotFoundError](err); ok && missing != nil {
		err = s.s.o.Definitions.Change(ctx, func(ctx context.Context, tx pgx.Tx) error {
			const sql = `INSERT INTO model SELECT $1, '{}' WHERE (SELECT count(*) FROM model) < $2 ON CONFLICT DO NOTHING`
			if _, err := tx.Exec(ctx, sql, name, recommend.MaxModels); err != nil {
				return err
			}
			return step(ctx, tx, name, apply)
		})
	}
	if missing, ok := errors.AsType[*recommend.NotFoundError](err); ok {
		return tooMany(len(missing.Others), "models")
	}
	return s.s.follow(ctx, err)
}

func tooMany(n int, what string) error {
	return &experiment.InvalidError{Field: "name", Reason: fmt.Sprintf("is one too many: there are %d %s, so remove one first", n, what)}
}

// Train asks for a training.
func (s Store) Train(ctx context.Context, name string) error {
	return s.s.follow(ctx, update(ctx, s.s.o.DB, name, func(state *recommend.State) error {
		state.Ask()
		return nil
	}))
}

// Serve lets one of the two versions answer.
func (s Store) Serve(ctx context.Context, name string, version int) error {
	return s.s.follow(ctx, update(ctx, s.s.o.DB, name, func(state *recommend.State) error { return state.Serve(version) }))
}

// Remove is no error if there is none. It keeps one that an experiment has the shop ask for.
func (s Store) Remove(ctx context.Context, name string) error {
	giving := s.s.o.Definitions.Giving(experiment.StringValue(name))
	for _, key := range slices.Sorted(maps.Keys(giving)) {
		if slices.ContainsFunc(giving[key], func(value string) bool { return strings.Contains(strings.ToLower(value), "model") }) {
			return &experiment.InvalidError{Field: "name", Reason: fmt.Sprintf(
				"%q is what the experiment %q gives to visitors, who would get no recommendations: change that value, or archive it first", name, key)}
		}
	}
	return s.s.exec(ctx, `DELETE FROM model WHERE name = $1`, name)
}

func (s *Server) exec(ctx context.Context, sql, name string) error {
	return s.follow(ctx, s.o.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, sql, name)
		return err
	}))
}

// Rules changes what no model recommends, as soon as Store changes models.
type Rules struct{ s *Server }

// Rules returns what changes the rules of s.
func (s *Server) Rules() Rules { return Rules{s} }

// List returns all, by their names.
func (r Rules) List(ctx context.Context) (all []client.ItemRule, err error) {
	err = r.s.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		all, err = readRules(ctx, c)
		return err
	})
	return all, err
}

func readRules(ctx context.Context, q querier) ([]client.ItemRule, error) {
	rows, err := q.Query(ctx, `SELECT rule FROM item_rule ORDER BY name`)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[client.ItemRule])
}

const setRuleSQL = `
INSERT INTO item_rule
SELECT $1, $2, $3 WHERE (SELECT count(*) FROM item_rule WHERE name <> $1) < $4
ON CONFLICT (name) DO UPDATE SET stamp = excluded.stamp, rule = excluded.rule`

// Set makes or replaces one.
func (r Rules) Set(ctx context.Context, rule client.ItemRule) error {
	if err := recommend.CheckRule(rule); err != nil {
		return err
	}
	return r.s.follow(ctx, r.s.o.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		tag, err := c.Exec(ctx, setRuleSQL, rule.Name, rand.Text(), rule, recommend.MaxRules)
		if err == nil && tag.RowsAffected() == 0 {
			err = tooMany(recommend.MaxRules, "rules")
		}
		return err
	}))
}

// Remove is no error if there is none.
func (r Rules) Remove(ctx context.Context, name string) error {
	return r.s.exec(ctx, `DELETE FROM item_rule WHERE name = $1`, name)
}
