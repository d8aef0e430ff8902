package pgconf

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// hbaRule is the name that a rule of pg_hba.conf has among settings.
const hbaRule = "pg_hba.conf"

// maxAnswers bounds how many answers of PostgreSQL are kept.
const maxAnswers = 1000

// Validate finds out which of the chosen settings PostgreSQL does not take. One that it
// does not take would keep it from starting, and some keep a reload from changing
// anything, synchronous_standby_names included.
func (c *Choices) Validate(ctx context.Context) error {
	all := c.assignments()
	c.mu.Lock()
	answers, asked := maps.Clone(c.answers), c.binDir
	c.mu.Unlock()
	if len(answers) > maxAnswers {
		clear(answers)
	}
	more, err := c.ask(ctx, slices.DeleteFunc(slices.Clone(all), func(s Assignment) bool {
		_, ok := answers[s]
		return ok
	}))
	if err != nil {
		return err
	}
	maps.Copy(answers, more)
	refused := map[Assignment]string{}
	for _, s := range all {
		if reason := answers[s]; reason != "" {
			refused[s] = reason
		}
	}
	c.mu.Lock()
	if c.binDir != asked { // another version has come in between
		c.mu.Unlock()
		return c.Validate(ctx)
	}
	news := !maps.Equal(c.refused, refused)
	c.answers, c.refused = answers, refused
	c.mu.Unlock()
	if news && len(refused) > 0 {
		c.o.Log.ErrorContext(ctx, "settings that PostgreSQL does not take are left out", "settings", strings.Join(c.Complaints(), "; "))
	}
	return nil
}

// assignments lists all settings that people chose, of whatever layer, and the adopted
// rules of pg_hba.conf.
func (c *Choices) assignments() []Assignment {
	var all []Assignment
	for _, layer := range c.layers() {
		for name, value := range layer {
			all = append(all, Assignment{name, value})
		}
	}
	if ad := c.Adopted(); ad != nil {
		for _, rule := range ad.HBA {
			all = append(all, Assignment{hbaRule, rule})
		}
	}
	return all
}

// ask returns for each setting why it cannot be had, or "".
func (c *Choices) ask(ctx context.Context, all []Assignment) (map[Assignment]string, error) {
	answers := map[Assignment]string{}
	var valid, rules []Assignment
	for _, s := range all {
		if s.Name == hbaRule {
			rules = append(rules, s)
			continue
		}
		answers[s] = s.objection(c.o.Node.TLS)
		if answers[s] == "" {
			valid = append(valid, s)
		}
	}
	if err := c.askRules(ctx, rules, answers); err != nil {
		return nil, err
	}
	reason, err := c.trials.parse(ctx, valid...)
	if err != nil || reason == "" {
		return answers, err
	}
	for _, s := range valid { // which one?
		if answers[s], err = c.trials.parse(ctx, s); err != nil {
			return nil, err
		}
	}
	return answers, nil
}

// askRules answers for each rule of pg_hba.conf why PostgreSQL does not take it, or "".
// With one that it does not take, it does not start, and a reload reads no rule at all.
func (c *Choices) askRules(ctx context.Context, rules []Assignment, answers map[Assignment]string) error {
	for len(rules) > 0 {
		bad, reason, err := c.findCause(ctx, rules)
		if err != nil {
			return err
		}
		if reason == "" {
			break
		}
		answers[bad] = reason
		rules = slices.DeleteFunc(rules, func(s Assignment) bool { return s == bad })
	}
	for _, s := range rules {
		answers[s] = ""
	}
	return nil
}

// objection returns what xpd itself has against a setting, or "".
func (s Assignment) objection(tls bool) string {
	known := pgcluster.SettingNamed(s.Name)
	if n, err := strconv.Atoi(s.Value); err == nil && known.Least > 0 && n < known.Least {
		return fmt.Sprintf("a cluster needs at least %d", known.Least)
	}
	switch {
	case !pgcluster.ValidSettingName(s.Name):
		return "not the name of a setting"
	case known.Owner == pgcluster.OwnedByAgent:
		return "managed by the agent"
	case known.Owner == pgcluster.OwnedByAgentWithTLS && tls:
		return "managed by the agent where xpd has --tls-dir"
	case known.OneOf != nil && !slices.Contains(known.OneOf, s.Value):
		return "a cluster needs " + strings.Join(known.OneOf, " or ")
	case !pgcluster.ValidSettingValue(s.Value):
		return "a configuration file cannot hold this value"
	}
	return pgcluster.OutOfBounds(s.Name, s.Value)
}
