package settingscmd

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/internal/connbudget"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// settingsCheckTimeout is longer than the time that the leader gives the nodes to validate settings.
const settingsCheckTimeout = 25 * time.Second

// CheckSettings runs the checks of pgctl apply on new PostgreSQL settings, and prints their warnings. It fails only if a
// node rejects a value. A check that cannot run is skipped, because a damaged cluster may need the change to recover.
func CheckSettings(ctx context.Context, env *command.Env, settings spec.Settings) error {
	if len(settings) == 0 {
		return nil
	}
	ctx, cancel := env.WithTimeout(ctx, settingsCheckTimeout)
	defer cancel()
	result, err := env.Writer.ChangeClusterConfig(ctx, client.ConfigRequest{Settings: settings, DryRun: true, SkipUnreachable: true})
	var reasons []string
	for _, p := range result.Plan.Errors {
		if len(p.Path) > 1 && !strings.Contains(p.Message, p.Path[1]) {
			p.Message = p.Path[1] + ": " + p.Message
		}
		reasons = append(reasons, p.Message)
	}
	if len(reasons) > 0 {
		return command.ExplainChangeError(&client.Problem{Type: client.ProblemRefused, Detail: strings.Join(reasons, "\n")})
	}
	var b strings.Builder
	if p, responded := errors.AsType[*client.Problem](err); responded && p.Type == client.ProblemRefused {
		reason, _, _ := strings.Cut(p.Detail, ": start or upgrade the node") // That advice is for pgctl apply.
		display.WriteWrapped(&b, "  ", "Warning: the settings were not validated: %s", reason)
	} else if err != nil {
		display.WriteWrapped(&b, "  ", "Warning: the settings were not validated: %v", command.ExplainOldNode(err))
	}
	for _, w := range FindBudgetWarnings(ctx, env, settings) {
		display.WriteWrapped(&b, "  ", "Warning: %s", w.Message)
	}
	_, err = env.Err.Write([]byte(b.String()))
	return err
}

// FindBudgetWarnings compares the connection limits of the roles and databases with the budget that the settings leave.
// Only a primary knows the limits, so there are no warnings without a primary.
func FindBudgetWarnings(ctx context.Context, env *command.Env, settings spec.Settings) []spec.Problem {
	if settings = connbudget.SelectSettings(settings); len(settings) == 0 {
		return nil
	}
	primary, err := env.FindPrimary(ctx)
	if err != nil {
		return nil
	}
	result, _ := primary.Client.ApplyObjects(ctx, client.ObjectsRequest{Settings: settings, DryRun: true})
	return result.Plan.Warnings
}
