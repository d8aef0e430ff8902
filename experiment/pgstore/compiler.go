package pgstore

import (
	"errors"
	"sync"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/xpd-platform/xpd/experiment"
)

// spareRules is the extra cache capacity for rules that are in no definition, such as those of dry runs and
// explanations.
const spareRules = 1024

// compiler compiles targeting rules and caches them by text, because every change reloads all definitions.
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

// snapshot builds a snapshot of d with compiled rules.
func (c compiler) snapshot(d experiment.Definitions) (*experiment.Snapshot, error) {
	c.rules.Resize(len(d.Experiments) + len(d.Segments) + spareRules)
	d.Compile = c.rule
	return d.Snapshot()
}

// check returns an *experiment.InvalidError if a rule is invalid, or if it exceeds the limits and differs from the
// stored rule. Call check before locking the definitions, because enrollment waits for that lock.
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
