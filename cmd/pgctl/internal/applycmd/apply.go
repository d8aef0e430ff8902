package applycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clusterfile"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/connectcmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/settingscmd"
	"github.com/xpd-platform/xpd/internal/connbudget"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// applyTimeout limits the planning, and separately the changes. The time at the prompt does not count.
const applyTimeout = 2 * time.Minute

// applyFlags are the flags of the commands that show a diff and then apply it.
type applyFlags struct {
	Yes             bool `short:"y" help:"Skip the confirmation prompt."`
	DryRun          bool `help:"Validate and show the changes, without making them. Exit with 1 if there are changes."`
	SkipUnreachable bool `help:"Continue if some nodes cannot validate the settings, rules and locales. These nodes apply the change when they return."`
	command.ReasonFlag
}

// Apply is the command pgctl apply, which makes the cluster match a file.
type Apply struct {
	File      string `short:"f" required:"" type:"path" placeholder:"FILE" help:"YAML file with the desired state, or - for standard input."`
	AllowDrop bool   `help:"Allow dropping the databases, roles and extensions that have state: absent."`
	applyFlags
}

// Run makes the cluster match the file.
func (c *Apply) Run(ctx context.Context, env *command.Env) error {
	file, err := c.readFile(env.In)
	if err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	a, err := newApplier(ctx, env, c.applyFlags)
	if err != nil {
		return err
	}
	a.allowDrop, a.describe = c.AllowDrop, file.Describe
	return a.apply(ctx, file.Content)
}

func (c *Apply) readFile(stdin io.Reader) (*clusterfile.File, error) {
	name, read := c.File, os.ReadFile
	if name == "-" {
		if !c.Yes && !c.DryRun {
			return nil, errors.New("with -f -, pgctl cannot prompt for confirmation: add --yes or --dry-run")
		}
		name, read = "stdin", func(string) ([]byte, error) { return io.ReadAll(stdin) }
	}
	text, err := read(name)
	if err != nil {
		return nil, err
	}
	if dir, err := os.Getwd(); err == nil {
		name = strings.TrimPrefix(name, dir+string(os.PathSeparator))
	}
	return clusterfile.Parse(name, text)
}

// applyResult is the JSON output of pgctl apply, hba add and hba remove.
type applyResult struct {
	Changes  []spec.Change `json:"changes"`
	Warnings []string      `json:"warnings"`
	Applied  bool          `json:"applied"` // false for a dry run, and if there are no changes
}

// applier plans a desired state, shows the diff, and makes the changes.
type applier struct {
	applyFlags

	env       *command.Env
	primary   command.PrimaryNode
	allowDrop bool
	describe  func(spec.Problem) string

	plan    spec.Plan
	config  *client.ConfigRequest  // nil unless settings or rules change
	objects *client.ObjectsRequest // nil unless roles or databases change
}

func newApplier(ctx context.Context, env *command.Env, flags applyFlags) (*applier, error) {
	primary, err := env.FindPrimary(ctx)
	return &applier{applyFlags: flags, env: env, primary: primary, describe: describeRuleProblem}, err
}

func (a *applier) apply(ctx context.Context, want clusterfile.Content) error {
	if err := a.planChanges(ctx, want); err != nil {
		return fmt.Errorf("%w\nNothing was changed", command.ExplainOldNode(err))
	}
	result := applyResult{Changes: append([]spec.Change{}, a.plan.Changes...), Warnings: a.describeAll(a.plan.Warnings)}
	a.showPlan(result)
	env, count := a.env, words.CountNoun(len(result.Changes), "change")
	switch {
	case len(result.Changes) == 0:
		return env.Print(result, "No changes.\n")
	case a.DryRun:
		return exitcode.Error{Code: exitcode.Degraded, Err: env.Print(result, "Dry run: would make "+count+". Nothing was changed.\n")}
	case a.plan.HasDrops() && !a.allowDrop:
		return errors.New("the file drops a database, a role, an extension or tracking: add --allow-drop to delete these objects permanently\nNothing was changed")
	case !a.Yes:
		if err := a.env.Confirm(ctx, "Make %s?", count); err != nil {
			return err
		}
	}
	ctx, cancel := a.env.WithTimeout(ctx, applyTimeout)
	defer cancel()
	rollout, err := a.commitConfig(ctx)
	if err != nil {
		return err
	}
	if err := a.commitObjects(ctx); err != nil {
		return err
	}
	connectcmd.RefreshEndpoints(ctx, env)
	if result.Applied = true; rollout != "" {
		result.Warnings = append(result.Warnings, strings.TrimSpace(rollout))
	}
	return env.Print(result, "Made "+count+".\n"+rollout)
}

// showPlan prints the diff and the warnings. With --json, the diff is printed only for the prompt.
func (a *applier) showPlan(result applyResult) {
	w := a.env.Out
	if a.env.JSON {
		if w = a.env.Err; a.Yes || a.DryRun {
			return
		}
	}
	for _, c := range result.Changes {
		fmt.Fprintln(w, output.OneLine(c.String()))
	}
	var b strings.Builder
	for _, warning := range result.Warnings {
		display.WriteWrapped(&b, "  ", "Warning: %s", warning)
	}
	fmt.Fprint(a.env.Err, b.String())
}

func (a *applier) describeAll(problems []spec.Problem) []string {
	lines := []string{}
	for _, p := range problems {
		if len(p.Path) > 0 {
			p.Message = a.describe(p)
		}
		lines = append(lines, p.Message)
	}
	return lines
}

// checkPlan returns the errors of a plan as one error, or nil.
func (a *applier) checkPlan(p spec.Plan) error {
	if len(p.Errors) == 0 {
		return nil
	}
	return errors.New(strings.Join(a.describeAll(p.Errors), "\n"))
}

func (a *applier) addToPlan(p spec.Plan) {
	a.plan.Changes = append(a.plan.Changes, p.Changes...)
	a.plan.Errors = append(a.plan.Errors, p.Errors...)
	a.plan.Warnings = append(a.plan.Warnings, p.Warnings...)
}

// planChanges sends the dry runs, and prepares the requests that make the changes.
func (a *applier) planChanges(ctx context.Context, want clusterfile.Content) error {
	ctx, cancel := a.env.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err := a.planConfig(ctx, want); err != nil {
		return err
	}
	if err := a.planObjects(ctx, want); err != nil {
		return err
	}
	return a.checkPlan(a.plan)
}

// planObjects also runs for a file that only has settings of the connection budget, to check the connection limits.
func (a *applier) planObjects(ctx context.Context, want clusterfile.Content) error {
	q := client.ObjectsRequest{
		Objects: want.Objects, DryRun: true, Reason: a.Reason, Settings: connbudget.SelectSettings(want.Settings), SkipUnreachable: a.SkipUnreachable,
	}
	if len(want.Roles)+len(want.Databases) == 0 {
		if len(a.plan.Errors) == 0 {
			a.plan.Warnings = append(a.plan.Warnings, settingscmd.FindBudgetWarnings(ctx, a.env, want.Settings)...)
		}
		return nil
	}
	result, err := a.primary.Client.ApplyObjects(ctx, q)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Type == client.ProblemUnknownField { // An older xpd lacks these two fields.
		q.Settings, q.SkipUnreachable = nil, false
		result, err = a.primary.Client.ApplyObjects(ctx, q)
	}
	if err != nil {
		return err
	}
	if a.addToPlan(result.Plan); len(result.Plan.Changes) > 0 {
		q.DryRun, q.AllowDrop, q.Digest, a.objects = false, a.allowDrop, result.Digest, &q
	}
	return nil
}

func (a *applier) planConfig(ctx context.Context, want clusterfile.Content) error {
	q := client.ConfigRequest{Settings: want.Settings, DryRun: true, SkipUnreachable: a.SkipUnreachable, Reason: a.Reason}
	var rules spec.Plan
	if want.HBA != nil {
		rules = spec.Plan{Changes: spec.DiffRules(a.primary.HBA.Rules, want.HBA), Warnings: spec.WarnAboutRules(want.HBA, a.primary.TLS)}
		if !slices.Equal(a.primary.HBA.Rules, want.HBA) {
			q.HBA = &client.ClusterHBA{Revision: a.primary.HBA.Revision, Rules: want.HBA}
		}
	}
	if len(q.Settings) > 0 || q.HBA != nil {
		result, err := a.env.Writer.ChangeClusterConfig(ctx, q)
		if err != nil {
			return err
		}
		a.addToPlan(result.Plan)
	}
	if a.addToPlan(rules); len(a.plan.Changes) > 0 {
		q.DryRun, a.config = false, &q
	}
	return nil
}

// commitConfig changes the settings and rules, and waits until the reachable nodes have loaded them. The result lists
// pending restarts and unreachable nodes.
func (a *applier) commitConfig(ctx context.Context) (string, error) {
	if a.config == nil {
		return "", nil
	}
	result, err := a.env.Writer.ChangeClusterConfig(ctx, *a.config)
	if err == nil {
		err = a.checkPlan(result.Plan)
	}
	if err != nil {
		return "", command.ExplainChangeError(err)
	}
	now, err := command.PollUntil(ctx, a.env, "the settings and rules took effect", a.env.Reader.ClusterSettings, func(now client.ClusterSettings) (bool, string) {
		isBehind := func(n client.NodeApplied) bool { return !n.Silent && n.Version < result.Version }
		return now.Version >= result.Version && !slices.ContainsFunc(now.Nodes, isBehind), "waiting for the nodes to reload"
	})
	if err != nil && a.objects != nil {
		err = fmt.Errorf("%w\nRoles and databases were not changed. Run the command again", err)
	}
	if err != nil {
		return settingscmd.RolloutText(now), err
	}
	return settingscmd.RolloutText(now) + settingscmd.AwaitStandbySite(ctx, a.env, now), nil
}

func (a *applier) commitObjects(ctx context.Context) error {
	if a.objects == nil {
		return nil
	}
	result, err := a.primary.Client.ApplyObjects(ctx, *a.objects)
	mayHaveStarted := true
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Type == client.ProblemRefused {
		mayHaveStarted, err = false, errors.New("refused: "+p.Detail) // The primary refuses a request only before its first change.
	} else if err == nil {
		mayHaveStarted, err = result.Started, a.checkPlan(result.Plan)
	}
	switch {
	case err == nil:
		return nil
	case mayHaveStarted:
		return fmt.Errorf("%w\nThe file may be partly applied. Run the command again to see and make the remaining changes", err)
	case a.config != nil:
		return fmt.Errorf("%w\nSettings and rules were changed, but roles and databases were not. Run the command again", err)
	}
	return fmt.Errorf("%w\nNothing was changed", err)
}
