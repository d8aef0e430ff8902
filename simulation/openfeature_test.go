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
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A failover is invisible to an application with an OpenFeature SDK. New users get a treatment, and returning users
// keep their treatments.
func TestOpenFeature_failover(t *testing.T) { //nolint:paralleltest // see faults_test.go
	cluster := dedicated(t, new(bed)).use(t) // On a new cluster, every user is in the experiment.
	ctx, cancel := context.WithTimeout(t.Context(), faultTimeout)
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
	flags := newOpenFeatureClient(t, cluster, primary)
	had := map[string]string{}
	// visit evaluates the flag for two returning users and one new user.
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
				return fmt.Errorf("the treatment of %s changed from %s to %s", who, was, got.Variant)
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
	err = testkit.Until(ctx, "another primary", func() bool {
		if err := visit(); err != nil {
			t.Fatal(err)
		}
		now, err := cluster.Primary(ctx)
		return err == nil && now != primary
	})
	if err := errors.Join(err, visit()); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d users arrived during the failover", len(had)-before)
}

// newOpenFeatureClient returns an OpenFeature client for any node except the given node.
func newOpenFeatureClient(t *testing.T, cluster *localcluster.Cluster, not pgcluster.NodeID) *openfeature.Client {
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
