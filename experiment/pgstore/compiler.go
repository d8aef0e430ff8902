package pgstore

import (
	"errors"
	"sync"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/xpd-platform/xpd/experiment"
)

// spareRules is room for rules that no definition has: of dry runs and explanations.
const spareRules = 1024

// compiler makes rules of their texts, each once: every change of anything loads all definitions.
type compiler struct {
	compile func(text string) (experiment.Rule, error)
	limit   func(text string) error
	rules   *lru.Cache[string, func() (experiment.Rule, error)]
}

func newCompiler(o Options) (compiler, error) {
	rules, err := lru.New[string, func() (experiment.Rule, error)](spareRules)
	return compiler{o.Compile, o.LimitRule, rules}, err
}

func (c compiler) rule(text string) (experiment.Rule, error) {
	if c.compile == nil {
		return nil, errors.New("this program has no rules")
	}
	once, ok := c.rules.Get(text)
	if !ok {
		once = sync.OnceValues(func() (experiment.Rule, error) { return c.compile(text) })
		c.rules.Add(text, once)
	}
	return once()
}

// snapshot arranges definitions with their rules.
func (c compiler) snapshot(d experiment.Definitions) (*experiment.Snapshot, error) {
	c.rules.Resize(len(d.Experiments) + len(d.Segments) + spareRules)
	d.Compile = c.rule
	return d.Snapshot()
}

// check returns an *experiment.InvalidError for a rule that is wrong, or past the limits without
// being the stored one. Call it before the definitions are locked: new units wait for that lock.
func (c compiler) check(field, text string, stored func() (string, error)) error {
	if text == "" {
		return nil
	}
	var wrong error
	if c.limit != nil {
		wrong = c.limit(text)
	}
	if wrong == nil {
		_, wrong = c.rule(text)
	} else if old, err := stored(); old == text || err != nil && !errors.Is(err, experiment.ErrNotFound) {
		return err
	}
	if wrong != nil {
		return &experiment.InvalidError{Field: field, Reason: wrong.Error()}
	}
	return nil
}
