package flagcmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/experiment"
)

// RolloutOptions are the percentage argument and the scheduled steps of a rollout.
type RolloutOptions struct {
	Percent string   `arg:"" help:"Percentage from now on, such as 10 or 0.5%."`
	Step    []string `placeholder:"WHEN=PERCENT" help:"Later percentage, at a duration from now (12h=50, 3d=100) or at an RFC 3339 time. Repeatable."`
}

// ParseRollout returns the rollout that the flags describe. Relative times in --step count from now.
func (o RolloutOptions) ParseRollout(now time.Time) (experiment.Rollout, error) {
	percent, err := parsePercent(o.Percent)
	if err != nil {
		return experiment.Rollout{}, err
	}
	rollout := experiment.Rollout{Percent: &percent}
	for _, text := range o.Step {
		when, share, _ := strings.Cut(text, "=")
		var step experiment.RolloutStep
		if step.At, err = command.Lifetime(when).Expiry(now); err != nil || !step.At.After(now) || share == "" {
			return rollout, fmt.Errorf("--step %q must be a future time and a percentage, such as 12h=50, 3d=100 or 2030-03-01T09:00:00Z=100", text)
		}
		if step.Percent, err = parsePercent(share); err != nil {
			return rollout, err
		}
		rollout.Schedule = append(rollout.Schedule, step)
	}
	return rollout, nil
}

func parsePercent(text string) (float64, error) {
	percent, err := strconv.ParseFloat(strings.TrimSpace(strings.TrimSuffix(text, "%")), 64)
	if err == nil && percent >= 0 && percent <= 100 {
		return percent, nil
	}
	return 0, fmt.Errorf("the percentage %q must be a number between 0 and 100, such as 10 or 0.5", text)
}

type rolloutFlagCmd struct {
	flagChangeOptions
	RolloutOptions

	Rule  *int    `xor:"rule" placeholder:"N" help:"Number of the rule, from 1."`
	When  *string `xor:"rule" placeholder:"CONDITION" help:"Targeting condition of the rule to change or add. An empty condition matches every unit."`
	Value *string `placeholder:"VALUE" help:"Value that the rule gives. A new rule of a boolean flag gives the opposite of the default value."`
}

// Run changes or adds one rule.
func (c *rolloutFlagCmd) Run(ctx context.Context, s command.Streams) error {
	rollout, err := c.ParseRollout(time.Now())
	if err != nil {
		return err
	}
	return c.runChange(ctx, s, func(ctx context.Context, flags client.Flags) (experiment.FlagStatus, error) {
		f, err := flags.Get(ctx, c.Key)
		if err != nil {
			return f, err
		}
		rule, err := c.selectRule(&f.FlagDefinition)
		isRollback := *rollout.Percent == 0 && len(rollout.Schedule) == 0
		if err == nil && rule.Value.Any() == nil && isRollback {
			err = fmt.Errorf("the flag %s has no such rule to roll back: run xpd flag show %[1]s to see the rules", c.Key)
		}
		if err == nil && (c.Value != nil || rule.Value.Any() == nil) {
			rule.Value, err = parseFlagValue(f.Type, "--value", c.Value, f.Default != experiment.BoolValue(true))
		}
		if err != nil {
			return f, err
		}
		namesNoRule := c.Rule == nil && c.When == nil
		isFullTargetedRule := rule.When != "" && rule.PercentAt(time.Now()) == 100
		if namesNoRule && isFullTargetedRule && *rollout.Percent > 0 {
			fmt.Fprintf(s.Err, "warning: this sets the percentage of the flag's only rule, which was 100 %% and applies only when %s; "+
				"to release to all other units, keep that rule at 100 and run xpd flag rollout %s %s --when ''\n", rule.When, c.Key, c.Percent)
		}
		rule.Rollout = rollout
		return flags.Put(ctx, f.FlagDefinition, f.Version)
	})
}

// selectRule returns the rule of d that the options name. It appends a rule without a value if the options describe a new rule.
func (c *rolloutFlagCmd) selectRule(d *experiment.FlagDefinition) (*experiment.FlagRule, error) {
	hasValue := func(r experiment.FlagRule) bool { return !r.IsExperiment() }
	switch first := slices.IndexFunc(d.Rules, hasValue); {
	case c.When != nil:
		when := strings.TrimSpace(*c.When)
		if i := slices.IndexFunc(d.Rules, func(r experiment.FlagRule) bool { return hasValue(r) && r.When == when }); i >= 0 {
			return &d.Rules[i], nil
		}
		simplify := strings.NewReplacer(" ", "", "'", `"`).Replace
		isSimilar := func(r experiment.FlagRule) bool { return hasValue(r) && simplify(r.When) == simplify(when) }
		if i := slices.IndexFunc(d.Rules, isSimilar); i >= 0 {
			return nil, fmt.Errorf("rule %d has almost the same condition, %s: change that rule with --rule %[1]d", i+1, d.Rules[i].When)
		}
		d.Rules = append(d.Rules, experiment.FlagRule{When: when})
	case c.Rule != nil:
		if *c.Rule < 1 || *c.Rule > len(d.Rules) {
			return nil, fmt.Errorf("the flag %s has no rule %d: rules are numbered from 1; run xpd flag show %[1]s to see the rules", d.Key, *c.Rule)
		}
		if r := d.Rules[*c.Rule-1]; r.IsExperiment() {
			return nil, fmt.Errorf("rule %d is the experiment %s, which has no percentage: change the experiment's slots or ramp instead", *c.Rule, r.Experiment)
		}
		return &d.Rules[*c.Rule-1], nil
	case first >= 0 && slices.ContainsFunc(d.Rules[first+1:], hasValue):
		return nil, fmt.Errorf("the flag %s has %d rules: choose a rule with --rule or --when; xpd flag show %[1]s lists the rules", d.Key, len(d.Rules))
	case first >= 0:
		return &d.Rules[first], nil
	default:
		d.Rules = append(d.Rules, experiment.FlagRule{})
	}
	return &d.Rules[len(d.Rules)-1], nil
}
