package applycmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clusterfile"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// HBA shows and changes the pg_hba.conf rules for applications.
type HBA struct {
	List   hbaListCmd   `cmd:"" default:"1" help:"List the rules in the order in which PostgreSQL tries them."`
	Add    hbaAddCmd    `cmd:"" help:"Validate a rule on every node, and add the rule."`
	Remove hbaRemoveCmd `cmd:"" help:"Remove a rule." detail:"Open sessions stay connected."`
}

type hbaListCmd struct{}

// Run prints the numbered rules.
func (c *hbaListCmd) Run(ctx context.Context, env *command.Env) error {
	primary, err := env.FindPrimary(ctx)
	if err != nil {
		return err
	}
	var b strings.Builder
	for i, rule := range primary.HBA.Rules {
		fmt.Fprintf(&b, "%-3d %s\n", i+1, rule)
	}
	b.WriteString("Connections that match no rule are rejected. xpd's own roles are not affected.\n")
	return env.Print(primary.HBA, b.String())
}

type hbaAddCmd struct {
	Rule     []string `arg:"" sep:"none" help:"The rule, as in pg_hba.conf: TYPE DATABASE USER ADDRESS METHOD [OPTIONS]."`
	Position *int     `placeholder:"N" help:"Make the rule number N. By default, a reject rule for specific clients comes first. Another rule comes before the first rule that would hide it, or last."`
	applyFlags
}

// Run adds the rule. An existing rule moves only if --position is given.
func (c *hbaAddCmd) Run(ctx context.Context, env *command.Env) error {
	rule, err := pgcluster.ParseHBARule(strings.Join(c.Rule, " "))
	if err != nil {
		return fmt.Errorf("invalid rule: %w\nNothing was changed", err)
	}
	return editRules(ctx, env, c.applyFlags, func(rules []string) ([]string, error) { return insertRule(rules, rule, c.Position) })
}

func insertRule(rules []string, rule pgcluster.HBARule, position *int) ([]string, error) {
	line := rule.String()
	switch {
	case position != nil:
		rules = slices.DeleteFunc(rules, func(other string) bool { return other == line })
		if *position < 1 || *position > len(rules)+1 {
			return nil, fmt.Errorf("--position %d is out of range: use 1 to %d", *position, len(rules)+1)
		}
		return slices.Insert(rules, *position-1, line), nil
	case slices.Contains(rules, line):
		return rules, nil
	case rule.Method == "reject" && !rule.IsCatchAll():
		return slices.Insert(rules, 0, line), nil
	}
	for i, other := range rules {
		if r, err := pgcluster.ParseHBARule(other); err == nil && r.Covers(rule) {
			return slices.Insert(rules, i, line), nil
		}
	}
	return append(rules, line), nil
}

type hbaRemoveCmd struct {
	Rule []string `arg:"" sep:"none" help:"The rule's number in pgctl hba list, or the rule's text."`
	applyFlags
}

// Run removes the rule.
func (c *hbaRemoveCmd) Run(ctx context.Context, env *command.Env) error {
	return editRules(ctx, env, c.applyFlags, func(rules []string) ([]string, error) { return removeRule(rules, strings.Join(c.Rule, " ")) })
}

// removeRule fails for an unknown rule, because a mistyped rule must not look like revoked access.
func removeRule(rules []string, numberOrText string) ([]string, error) {
	if n, err := strconv.Atoi(numberOrText); err == nil && n >= 1 && n <= len(rules) {
		return slices.Delete(rules, n-1, n), nil
	}
	line := pgcluster.RedactHBARule(numberOrText)
	if !slices.Contains(rules, line) {
		return nil, fmt.Errorf("there is no rule %q: run pgctl hba list to see the rules", line)
	}
	return slices.DeleteFunc(rules, func(other string) bool { return other == line }), nil
}

// editRules replaces the rules with the result of edit, which may modify its argument.
func editRules(ctx context.Context, env *command.Env, flags applyFlags, edit func([]string) ([]string, error)) error {
	a, err := newApplier(ctx, env, flags)
	if err != nil {
		return err
	}
	rules, err := edit(slices.Clone(a.primary.HBA.Rules))
	if err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	return a.apply(ctx, clusterfile.Content{HBA: rules})
}

// describeRuleProblem returns a problem with the number that its rule has after the change.
func describeRuleProblem(p spec.Problem) string {
	if i, err := strconv.Atoi(p.Path[len(p.Path)-1]); err == nil {
		return fmt.Sprintf("rule %d: %s", i+1, p.Message)
	}
	return p.Message
}
