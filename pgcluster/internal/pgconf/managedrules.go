package pgconf

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// managedRule is the pseudo setting name under which a managed pg_hba.conf rule is validated. The value has no secrets.
const managedRule = "pgctl hba"

// ApplicationRules returns the managed rules or, until the cluster has them, the initial rules without their secrets.
func (c *UserSettings) ApplicationRules() []string {
	if hba := c.ClusterConfig().HBA; hba != nil {
		return hba.Rules
	}
	rules := []string{}
	for _, rule := range c.opts.Node.initialRules(c.AdoptedWithValidRules()) {
		rules = append(rules, pgcluster.RedactHBARule(rule))
	}
	return rules
}

// revealRule returns the adopted rule that a rule with a hidden secret stands for, so that the secret never enters the
// cluster state. It returns other rules unchanged. The result is "" if no adopted rule matches.
func (c *UserSettings) revealRule(rule string) string {
	if !strings.Contains(rule, "="+pgcluster.Hidden) {
		return rule
	}
	if ad := c.Adopted(); ad != nil {
		for _, adopted := range ad.HBA {
			if pgcluster.RedactHBARule(adopted) == rule {
				return adopted
			}
		}
	}
	return ""
}

// ruleViolation returns why xpd itself rejects a managed rule, or "".
func (c *UserSettings) ruleViolation(rule string) string {
	if _, err := pgcluster.ParseHBARule(rule); err != nil {
		return err.Error()
	}
	if c.revealRule(rule) == "" {
		return "a rule with " + pgcluster.Hidden + " must be an unchanged rule of the adopted server"
	}
	return ""
}

// rejectAll is the rule that rejects every connection.
const rejectAll = "host all all all reject"

// asRejectRule returns a rule that rejects the connections that rule matches.
func asRejectRule(rule string) string {
	r, err := pgcluster.ParseHBARule(rule)
	if err != nil {
		return rejectAll
	}
	r.Method, r.Options = "reject", nil
	return r.String()
}

// managedAssignments lists the managed rules and their replacements for validation. A trial start needs the control
// file, so a node without data validates its rules when it starts PostgreSQL.
func (c *UserSettings) managedAssignments() []Assignment {
	hba := c.ClusterConfig().HBA
	if hba == nil || !exists(filepath.Join(c.opts.Data, "global", "pg_control")) {
		return nil
	}
	var assignments []Assignment
	for _, rule := range hba.Rules {
		assignments = append(assignments, Assignment{managedRule, rule}, Assignment{managedRule, asRejectRule(rule)})
	}
	return assignments
}

// usableRules returns the managed rules for pg_hba.conf, or nil if the cluster has none. A rule that this node cannot
// load becomes a reject rule. Omitting the rule would let a later, weaker rule admit the same clients.
func (c *UserSettings) usableRules() *pgcluster.HBA {
	c.mu.Lock()
	hba, invalid := c.clusterConfig.HBA, c.invalid
	c.mu.Unlock()
	if hba == nil {
		return nil
	}
	usable := &pgcluster.HBA{Revision: hba.Revision}
	for _, rule := range hba.Rules {
		if invalid[Assignment{managedRule, rule}] != "" || c.ruleViolation(rule) != "" {
			rule = asRejectRule(rule)
		}
		if invalid[Assignment{managedRule, rule}] != "" {
			rule = rejectAll
		}
		usable.Rules = append(usable.Rules, c.revealRule(rule))
	}
	return usable
}

// CheckProposal returns the proposed settings and rules that this node's PostgreSQL rejects. It changes nothing.
func (c *UserSettings) CheckProposal(ctx context.Context, p spec.Proposal) ([]spec.Problem, error) {
	if reason, err := c.tryStart(ctx, nil); err != nil {
		return nil, err
	} else if reason != "" { // Every rule would seem valid.
		return nil, fmt.Errorf("a trial start of PostgreSQL fails even without the change: %s", reason)
	}
	var assignments []Assignment
	var paths []spec.Path
	for _, name := range slices.Sorted(maps.Keys(p.Settings)) {
		assignments, paths = append(assignments, Assignment{name, p.Settings[name]}), append(paths, spec.Path{"settings", name})
	}
	for i, rule := range p.Rules {
		assignments, paths = append(assignments, Assignment{managedRule, rule}), append(paths, spec.Path{"hba", strconv.Itoa(i)})
	}
	results, err := c.checkAssignments(ctx, assignments)
	if err != nil {
		return nil, err
	}
	var problems []spec.Problem
	for i, s := range assignments {
		reason := results[s]
		// Only a start shows that a library is missing. A trial start has no sessions, so it preloads their libraries too.
		if reason == "" && (s.Name == "shared_preload_libraries" || s.Name == "session_preload_libraries") {
			if reason, err = c.tryStart(ctx, []Assignment{{"shared_preload_libraries", s.Value}}); err != nil {
				return nil, err
			}
		}
		if reason != "" {
			problems = append(problems, paths[i].Problem("%s", reason))
		}
	}
	if len(problems) > 0 {
		return problems, nil
	}
	return c.checkBudget(p.Settings), nil
}
