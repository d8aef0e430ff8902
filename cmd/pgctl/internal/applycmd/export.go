package applycmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clusterfile"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// Export is the command pgctl export, which prints the current state as a file for pgctl apply.
type Export struct{}

// Run prints the cluster's current state as a file for pgctl apply.
func (c *Export) Run(ctx context.Context, env *command.Env) error {
	primary, err := env.FindPrimary(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := env.WithTimeout(ctx, applyTimeout)
	defer cancel()
	settings, err := primary.Client.ClusterSettings(ctx)
	if err != nil {
		return env.ExplainReadError(err)
	}
	content := clusterfile.Content{Settings: spec.Settings{}, HBA: primary.HBA.Rules}
	for name, value := range settings.Postgres {
		content.Settings[name] = &value
	}
	if content.Objects, err = primary.Client.ExportObjects(ctx); err != nil {
		return fmt.Errorf("cannot export the roles and databases: %w", err)
	}
	var b strings.Builder
	b.WriteString("# A file for pgctl apply. Passwords and superusers are not exported.\n")
	if err := clusterfile.Write(&b, content); err != nil {
		return err
	}
	return env.Print(content, b.String())
}
