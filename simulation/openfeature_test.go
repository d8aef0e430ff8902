package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/open-feature/go-sdk-contrib/providers/ofrep"
	"github.com/open-feature/go-sdk/openfeature"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A shop with an OpenFeature SDK notices nothing of a failover: new people get a treatment, and
// those who were there keep theirs.
func TestOpenFeature_failover(t *testing.T) { //nolint:paralleltest // see faults_test.go
	cluster := dedicated(t, new(bed)).use(t) // where everybody is in the experiment
	ctx, cancel := context.WithTimeout(t.Context(), faultPatience)
	defer cancel()
	ctx, release := cluster.Guard(ctx)
	defer release()
	c, err := cluster.Client(access.RoleExperimenter)
	if err != nil {
		t.Fatal(err)
	}
	if err := simulation.Install(ctx, c, simulation.Samples()); err != nil {
		t.Fatal(err)
	}
	primary, err := cluster.Primary(ctx)
	if err != nil {
		t.Fatal(err)
	}
	flags := flagsOf(t, cluster, primary)
	had := map[string]string{}
	// visit has two people come who were there, and a new one.
	visit := func() error {
		for _, n := range []int{0, len(had) / 2, len(had)} {
			who := fmt.Sprintf("openfeature-%d", n)
			got, err := flags.StringValueDetails(ctx, "checkout_button", "", openfeature.NewEvaluationContext(who, nil))
			switch was, known := had[who]; {
			case err != nil:
				return fmt.Errorf("%s: %w", who, err)
			case got.Variant == "" || got.Value != got.Variant:
				return fmt.Errorf("%s: %+v, want a treatment", who, got)
			case known && got.Variant != was:
				return fmt.Errorf("%s had %s and has %s", who, was, got.Variant)
			}
			had[who] = got.Variant
		}
		return nil
	}
	for range 20 {
		if err := visit(); err != nil {
			t.Fatal(err)
		}
	}
	if err := cluster.KillPostgres(primary); err != nil {
		t.Fatal(err)
	}
	before := len(had)
	err = soonish(ctx, "another primary", func() bool {
		if err := visit(); err != nil {
			t.Fatal(err)
		}
		now, err := cluster.Primary(ctx)
		return err == nil && now != primary
	})
	if err := errors.Join(err, visit()); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d people came in the failover", len(had)-before)
}

// flagsOf returns an OpenFeature client of a node other than not.
func flagsOf(t *testing.T, cluster *localcluster.Cluster, not pgcluster.NodeID) *openfeature.Client {
	t.Helper()
	for i, m := range cluster.Members() {
		if m.ID == not {
			continue
		}
		transport := client.NewTransport(cluster.Trust())
		t.Cleanup(transport.CloseIdleConnections)
		provider := ofrep.NewProvider(cluster.URLs()[i], ofrep.WithClient(&http.Client{Transport: transport, Timeout: hung}), ofrep.WithApiKeyAuth(cluster.Token(access.RoleAssign)))
		if err := openfeature.SetNamedProviderAndWait(t.Name(), provider); err != nil {
			t.Fatal(err)
		}
		break
	}
	return openfeature.NewClient(t.Name())
}
