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

// hbaRule is the pseudo setting name under which a pg_hba.conf rule is validated.
const hbaRule = "pg_hba.conf"

// maxCachedResults limits the cache of validation results.
const maxCachedResults = 1000

// Validate determines which user-chosen settings PostgreSQL rejects. Such a setting would prevent a start, and some
// would make a reload ignore all changes, including synchronous_standby_names. Wanted omits these settings from then on.
func (c *UserSettings) Validate(ctx context.Context) error {
	assignments := c.allAssignments()
	c.mu.Lock()
	results, binDir := maps.Clone(c.validated), c.binDir
	c.mu.Unlock()
	if len(results) > maxCachedResults {
		clear(results)
	}
	more, err := c.checkAssignments(ctx, slices.DeleteFunc(slices.Clone(assignments), func(s Assignment) bool {
		_, ok := results[s]
		return ok
	}))
	if err != nil {
		return err
	}
	maps.Copy(results, more)
	rejected := map[Assignment]string{}
	for _, s := range assignments {
		if reason := results[s]; reason != "" {
			rejected[s] = reason
		}
	}
	c.mu.Lock()
	if c.binDir != binDir { // The node has switched to another PostgreSQL version meanwhile.
		c.mu.Unlock()
		return c.Validate(ctx)
	}
	changed := !maps.Equal(c.invalid, rejected)
	c.validated, c.invalid = results, rejected
	c.mu.Unlock()
	if changed && len(rejected) > 0 {
		c.opts.Log.ErrorContext(ctx, "ignoring settings that PostgreSQL rejects", "settings", strings.Join(c.Warnings(), "; "))
	}
	return nil
}

// allAssignments lists the settings from all sources, such as this host and the cluster, including overridden values.
// It also lists the managed pg_hba.conf rules, or the rules of an existing server that xpd has adopted.
func (c *UserSettings) allAssignments() []Assignment {
	var assignments []Assignment
	for _, layer := range c.settingLayers() {
		for name, value := range layer {
			assignments = append(assignments, Assignment{name, value})
		}
	}
	if ad := c.Adopted(); ad != nil && c.ClusterConfig().HBA == nil {
		for _, rule := range ad.HBA {
			assignments = append(assignments, Assignment{hbaRule, rule})
		}
	}
	return append(assignments, c.managedAssignments()...)
}

// checkAssignments returns the rejection reason for each setting, or "" if the setting is valid.
func (c *UserSettings) checkAssignments(ctx context.Context, assignments []Assignment) (map[Assignment]string, error) {
	results := map[Assignment]string{}
	var valid, rules []Assignment
	for _, s := range assignments {
		if s.Name == hbaRule {
			rules = append(rules, s)
			continue
		}
		if s.Name == managedRule {
			if results[s] = c.ruleViolation(s.Value); results[s] == "" {
				rules = append(rules, s)
			}
			continue
		}
		results[s] = s.policyViolation(c.opts.Node.TLS)
		if results[s] == "" {
			valid = append(valid, s)
		}
	}
	if err := c.checkRules(ctx, rules, results); err != nil {
		return nil, err
	}
	reason, err := c.trials.checkSyntax(ctx, valid...)
	if err != nil || reason == "" {
		return results, err
	}
	for _, s := range valid { // Check each setting alone to find the invalid ones.
		if results[s], err = c.trials.checkSyntax(ctx, s); err != nil {
			return nil, err
		}
	}
	return results, nil
}

// checkRules stores the rejection reason for each pg_hba.conf rule in results, or "" if the rule is valid. One invalid
// rule prevents a start, and makes a reload ignore all rules.
func (c *UserSettings) checkRules(ctx context.Context, rules []Assignment, results map[Assignment]string) error {
	for len(rules) > 0 {
		bad, reason, err := c.bisectFailure(ctx, rules)
		if err != nil {
			return err
		}
		if reason == "" {
			break
		}
		results[bad] = reason
		rules = slices.DeleteFunc(rules, func(s Assignment) bool { return s == bad })
	}
	for _, s := range rules {
		results[s] = ""
	}
	return nil
}

// policyViolation returns why xpd itself rejects the setting, or "". tls is true if the node uses TLS.
func (s Assignment) policyViolation(tls bool) string {
	known := pgcluster.SettingNamed(s.Name)
	if n, err := strconv.Atoi(s.Value); err == nil && known.Least > 0 && n < known.Least {
		return fmt.Sprintf("a cluster needs at least %d", known.Least)
	}
	switch {
	case !pgcluster.ValidSettingName(s.Name):
		return "not a valid setting name"
	case known.Owner == pgcluster.OwnedByAgent:
		return "managed by xpd"
	case known.Owner == pgcluster.OwnedByAgentWithTLS && tls:
		return "managed by xpd when --tls-dir is set"
	case known.OneOf != nil && !slices.Contains(known.OneOf, s.Value):
		return "a cluster needs " + strings.Join(known.OneOf, " or ")
	case !pgcluster.ValidSettingValue(s.Value):
		return "a configuration file cannot hold this value"
	}
	return pgcluster.OutOfBounds(s.Name, s.Value)
}
