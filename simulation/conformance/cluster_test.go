package conformance

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/internal/edgeproc"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const (
	button   = "button"   // an experiment for all users
	targeted = "targeted" // an experiment for adults in Germany
)

// fixture is a three-node cluster with TLS, tokens, the two experiments and an edge.
type fixture struct {
	cluster *localcluster.Cluster
	admin   *client.Client
	token   pgcluster.NewToken // of the applications
	lastID  atomic.Int64

	edge       *edgeproc.Process
	edgeSocket string
}

func startFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{cluster: clustertest.Start(t, localcluster.Options{Secure: true}, "")}
	var err error
	f.admin, err = f.cluster.Client()
	testkit.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), longTimeout)
	defer cancel()
	f.token, err = f.admin.Access().AddToken(ctx, pgcluster.Holder{Name: "shop", Roles: []string{"assign", "ingest"}})
	testkit.NoError(t, err)
	testkit.NoError(t, simulation.Install(ctx, f.admin, []client.Definition{define(button, ""), define(targeted, `country == "DE" && age >= 18`)}))
	for _, url := range f.cluster.URLs() {
		node, err := client.NewWith([]string{url}, client.Options{TLS: f.cluster.Trust(), Token: f.token.Token})
		testkit.NoError(t, err)
		testkit.AwaitSuccess(t, "the check to pass", func(ctx context.Context) error {
			treatment, err := node.Treatment(ctx, user("probe"), targeted)
			if err == nil && treatment.Reason != experiment.ReasonNotEligible && treatment.Reason != experiment.ReasonRuleFailed {
				err = fmt.Errorf("%s has not loaded the experiments: %s", url, treatment.Reason)
			}
			return err
		})
	}
	// A long lease keeps the edge online through the faults, even on a slow machine.
	f.edgeSocket = filepath.Join(f.cluster.Dir(), "../edge.sock")
	f.edge = startEdge(t, f.cluster, "--listen=unix:"+f.edgeSocket, "--lease=1m")
	return f
}

func define(key, eligible string) client.Definition {
	treatment := func(color string) client.Arm {
		values := map[string]experiment.Value{"color": experiment.StringValue(color), "columns": experiment.IntValue(4)}
		return client.Arm{Key: color, Control: color == "blue", Weight: 1, Values: values}
	}
	return client.Definition{
		Key: key, Layer: key, Eligible: eligible, Slots: []client.Slots{{From: 0, To: experiment.SlotCount}},
		Treatments: []client.Arm{treatment("blue"), treatment("green")},
		Metrics:    []client.Metric{{Key: "buyers", Kind: experiment.MetricConversion, Event: experiment.EventPurchase}},
	}
}

// configureNodes returns the configuration of an application that uses the nodes, starting with the given node.
func (f *fixture) configureNodes(first pgcluster.NodeID) config {
	urls := f.cluster.URLs()
	i := slices.IndexFunc(f.cluster.Members(), func(m pgcluster.Member) bool { return m.ID == first })
	urls[0], urls[i] = urls[i], urls[0]
	return config{Addresses: urls, Token: f.token.Token, CAFile: f.cluster.CAFile(), trust: f.cluster.Trust()}
}

// configureEdge returns the configuration of an application that uses the edge. The Go SDK connects over TCP, and the other
// SDKs use the Unix socket.
func (f *fixture) configureEdge(language string) config {
	if language == "go" {
		return config{Addresses: []string{f.edge.URL}}
	}
	return config{Addresses: []string{"unix:" + f.edgeSocket}}
}

// startEdge starts an edge that stops at the end of the test, and waits until the edge evaluates all layers itself.
func startEdge(t *testing.T, cluster *localcluster.Cluster, flags ...string) *edgeproc.Process {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), longTimeout)
	defer cancel()
	flags = append([]string{"--timeout=1s"}, flags...) // A busy machine must not cause partial responses.
	edge, err := edgeproc.Start(ctx, edgeproc.Options{
		Program: clustertest.Program(t, "xpd"), Servers: cluster.URLs(), CAFile: cluster.CAFile(),
		TokenFile: cluster.TokenFile(access.RoleAssign, access.RoleIngest), Dir: t.TempDir(), Flags: flags, Log: t.Output(),
	})
	testkit.NoError(t, err)
	t.Cleanup(edge.Kill)
	_, err = edge.Await(ctx, edgeproc.Status.IsIdle)
	testkit.NoError(t, err)
	return edge
}

func (f *fixture) newUser() string { return fmt.Sprint("user-", f.lastID.Add(1)) }

// expectStored waits until the cluster has the user's treatment in the experiment button, its exposure and the number of
// purchases. It returns the purchases.
func (f *fixture) expectStored(t *testing.T, id any, treatment string, purchases int) (events []client.Event) {
	t.Helper()
	testkit.AwaitSuccess(t, "the check to pass", func(ctx context.Context) error {
		history, err := f.admin.UnitHistory(ctx, user(id))
		if err != nil {
			return err
		}
		events = history.Events
		isExposed := func(a client.Assignment) bool {
			return a.Experiment == button && a.Treatment == treatment && a.ExposedAt != nil
		}
		if !slices.ContainsFunc(history.Assignments, isExposed) || len(events) != purchases {
			return fmt.Errorf("want an exposure to %q and %d purchases, got %+v", treatment, purchases, history)
		}
		return nil
	})
	return events
}
