package simulation_test

import (
	"context"
	"testing"

	"github.com/xpd-platform/xpd/simulation/localcluster"
)

func resultRows(t *testing.T, _ context.Context, _ *localcluster.Cluster, _ string) {
	t.Helper()
}
