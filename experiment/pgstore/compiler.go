package pgstore

import (
	"errors"
	"sync"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfilter"
)

// extraRuleCapacity is the cache capacity for rules that are in no definition, such as the rules of dry runs and
// explanations.
const extraRuleCapacity = 1024

// compiler compiles targeting rules and caches them by text, because every change reloads all definitions.
type compiler struct {
	compile func(text string) (experiment.Rule, error) // Options.Compile; may be nil
	limit   func(text string) error                    // Options.LimitRule; may be nil
	rules   *lru.Cache[string, func() (experiment.Rule, error)]
}

func newCompiler(o Options) (compiler, error) {
	rules, err := lru.New[string, func() (experiment.Rule, error)](extraRuleCapacity)
	return compiler{o.Compile, o.LimitRule, rules}, err
}

// rule returns the compiled rule for text. Concurrent callers share one compilation.
func (c compiler) rule(text string) (experiment.Rule, error) {
	if c.compile == nil {
		return nil, errors.New("targeting rules are not supported, because the program has not set pgstore.Options.Compile")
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
	capacity := len(d.Experiments) + len(d.Segments) + extraRuleCapacity
	for _, f := range d.Flags {
		capacity += len(f.Rules)
	}
	c.rules.Resize(capacity)
	d.Compile = c.rule
	return d.Snapshot()
}

// check returns an *experiment.InvalidError for field if a rule is invalid, or if the rule exceeds the limits and differs
// from the rule that readStored returns. Call check before locking the definitions, because enrollment waits for that lock.
func (c compiler) check(field, text string, readStored func() (string, error)) error {
	if text == "" {
		return nil
	}
	var ruleErr error
	if c.limit != nil {
		ruleErr = c.limit(text)
	}
	if ruleErr == nil {
		_, ruleErr = c.rule(text)
	} else if old, err := readStored(); old == text || err != nil && !errors.Is(err, experiment.ErrNotFound) {
		return err
	}
	if ruleErr != nil {
		return &experiment.InvalidError{Field: field, Reason: ruleErr.Error()}
	}
	return nil
}

// checkFilters returns an *experiment.InvalidError if a filter of m is invalid. prefix precedes the name of the field.
func (c compiler) checkFilters(prefix string, m experiment.Metric) error {
	for _, f := range m.Filters() {
		if c.compile != nil { // The compiler of targeting rules explains mistakes in the syntax best.
			if err := c.check(prefix+f.Field, f.Rule, func() (string, error) { return "", nil }); err != nil {
				return err
			}
		}
		if _, err := eventfilter.Parse(f.Rule); err != nil {
			return &experiment.InvalidError{Field: prefix + f.Field, Reason: err.Error()}
		}
	}
	return nil
}
