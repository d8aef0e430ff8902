package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clusterfile"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

type exportCmd struct{}

// Run prints the cluster's current state as a file for pgctl apply.
func (c *exportCmd) Run(ctx context.Context, env *env) error {
	primary, err := env.findPrimary(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := env.withTimeout(ctx, applyTimeout)
	defer cancel()
	settings, err := primary.client.ClusterSettings(ctx)
	if err != nil {
		return env.explainReadError(err)
	}
	content := clusterfile.Content{Settings: spec.Settings{}, HBA: primary.hba.Rules}
	for name, value := range settings.Postgres {
		content.Settings[name] = &value
	}
	if content.Objects, err = primary.client.ExportObjects(ctx); err != nil {
		return fmt.Errorf("cannot export the roles and databases: %w", err)
	}
	var b strings.Builder
	b.WriteString("# A file for pgctl apply. Passwords and superusers are not exported.\n")
	if err := clusterfile.Write(&b, content); err != nil {
		return err
	}
	return env.print(content, b.String())
}
