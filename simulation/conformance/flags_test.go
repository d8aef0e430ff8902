package conformance

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/open-feature/go-sdk-contrib/providers/ofrep"
	"github.com/open-feature/go-sdk/openfeature"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/client/local/provider"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const flagUsers = 100

// flagApps are applications that read the same flags through OpenFeature, by the name of their provider.
type flagApps map[string]*openfeature.Client

func startFlagApps(t *testing.T, f *fixture, nodeURL string) flagApps {
	t.Helper()
	inProcess := provider.New(f.admin, local.Options{Timeout: time.Second, Folder: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(inProcess.Shutdown)
	apps := flagApps{}
	for name, p := range map[string]openfeature.FeatureProvider{
		"node": ofrep.NewProvider(nodeURL), "edge": ofrep.NewProvider(startEdge(t, f.cluster).URL), "local": inProcess,
	} {
		testkit.NoError(t, openfeature.SetNamedProviderAndWait(t.Name()+name, p))
		apps[name] = openfeature.NewClient(t.Name() + name)
	}
	return apps
}

// readColors returns the users of a country by their value of the flag color, or an error if the applications disagree.
func (apps flagApps) readColors(ctx context.Context, country string) (map[string][]int, error) {
	users := map[string][]int{}
	for i := range flagUsers {
		who, values := openfeature.NewEvaluationContext(fmt.Sprint(country, i), map[string]any{"country": country}), map[string]string{}
		for name, app := range apps {
			values[name] = app.String(ctx, "color", "fallback", who)
		}
		if values["node"] != values["edge"] || values["node"] != values["local"] {
			return nil, fmt.Errorf("the applications disagree about user %d: %v", i, values)
		}
		users[values["node"]] = append(users[values["node"]], i)
	}
	return users, nil
}

// awaitColors waits until the users of a country consistently get exactly the given colors, which must be sorted.
func (apps flagApps) awaitColors(t *testing.T, country string, colors ...string) (users map[string][]int) {
	t.Helper()
	testkit.AwaitSuccess(t, "the check to pass", func(ctx context.Context) (err error) {
		previous := users
		if users, err = apps.readColors(ctx, country); err != nil {
			return err
		}
		if !slices.Equal(slices.Sorted(maps.Keys(users)), colors) || !maps.EqualFunc(users, previous, slices.Equal) {
			return fmt.Errorf("want the colors %v twice in a row, got %v", colors, users)
		}
		return nil
	})
	return users
}

func TestFlagLifeCycle(t *testing.T) { //nolint:paralleltest // one cluster at a time
	f := &fixture{cluster: clustertest.Start(t, localcluster.Options{}, "")}
	ctx, cancel := context.WithTimeout(t.Context(), 4*longTimeout)
	defer cancel()
	var err error
	f.admin, err = f.cluster.Client()
	testkit.NoError(t, err)
	succeed := func(_ any, err error) {
		t.Helper()
		testkit.NoError(t, err)
	}
	primary, members, flags := findPrimary(t, f), f.cluster.Members(), f.admin.Flags()
	i := slices.IndexFunc(members, func(m pgcluster.Member) bool { return m.ID == primary })
	standby, apps := members[(i+1)%3].ID, startFlagApps(t, f, f.cluster.URLs()[(i+2)%3])

	t.Log("A flag targets one country, and another flag uses an ID list.")
	succeed(f.admin.Targets().PutSegment(ctx, experiment.Segment{Key: "blocked"}, 0))
	succeed(f.admin.Targets().ListUnits(ctx, "blocked", "user", []string{"bot"}))
	succeed(flags.Put(ctx, experiment.FlagDefinition{Key: "limit", Default: experiment.IntValue(1), Rules: []experiment.FlagRule{
		{When: `segment("blocked")`, Value: experiment.IntValue(0)}, {Value: experiment.IntValue(100)},
	}}, 0))
	succeed(flags.Put(ctx, experiment.FlagDefinition{Key: "color", Default: experiment.StringValue("gray"), Rules: []experiment.FlagRule{
		{When: `country == "AT"`, Value: experiment.StringValue("red")},
	}}, 0))
	apps.awaitColors(t, "AT", "red")
	apps.awaitColors(t, "DE", "gray")
	for name, app := range apps {
		testkit.AwaitSuccess(t, "the check to pass", func(ctx context.Context) error {
			if got := app.Int(ctx, "limit", -1, openfeature.NewEvaluationContext("bot", nil)); got != 0 {
				return fmt.Errorf("%s: a listed user has the limit %d", name, got)
			}
			return nil
		})
	}

	t.Log("An experiment overrides the flag.")
	testkit.NoError(t, simulation.Install(ctx, f.admin, []client.Definition{define(button, `country == "DE"`)}))
	assigned := apps.awaitColors(t, "DE", "blue", "green")
	f.expectStored(t, fmt.Sprint("DE", assigned["green"][0]), "green", 0)

	t.Log("The experiment's kill switch does not pass its users to a later rule, and a rule above the experiment excludes them.")
	color, err := flags.Get(ctx, "color")
	testkit.NoError(t, err)
	position := experiment.FlagRule{Experiment: button}
	setRules := func(rules ...experiment.FlagRule) {
		t.Helper()
		d := color.FlagDefinition
		d.Rules = rules
		succeed(flags.Put(ctx, d, 0))
	}
	setRules(position, experiment.FlagRule{Value: experiment.StringValue("green")})
	succeed(f.admin.MoveExperiment(ctx, button, client.SwitchOff, 0))
	apps.awaitColors(t, "DE", "blue")
	apps.awaitColors(t, "FR", "green")
	setRules(experiment.FlagRule{When: `country == "DE"`, Value: color.Default}, position)
	succeed(f.admin.MoveExperiment(ctx, button, client.SwitchOn, 0))
	apps.awaitColors(t, "DE", "gray")
	setRules(color.Rules...)
	if got := apps.awaitColors(t, "DE", "blue", "green"); !maps.EqualFunc(got, assigned, slices.Equal) {
		t.Errorf("after the exclusion, got %v, want %v", got, assigned)
	}

	t.Log("The winner is shipped to a part of the tested audience.")
	succeed(flags.Ship(ctx, button, "green", experiment.Rollout{Percent: new(30.0)}, 0))
	firstStep := apps.awaitColors(t, "DE", "gray", "green")

	t.Log("Flags work while the cluster has no primary.")
	testkit.NoError(t, f.cluster.KillNode(ctx, standby))
	testkit.NoError(t, f.cluster.KillNode(ctx, primary))
	if got, err := apps.readColors(ctx, "DE"); err != nil || !maps.EqualFunc(got, firstStep, slices.Equal) {
		t.Errorf("during the outage, got %v, %v; want %v", got, err, firstStep)
	}
	apps.awaitColors(t, "FR", "gray")
	for name, app := range apps {
		for user, want := range map[string]int64{"bot": 0, "uncached": 100} {
			if got, err := app.IntValueDetails(ctx, "limit", -1, openfeature.NewEvaluationContext(user, nil)); err != nil || got.Value != want {
				t.Errorf("%s: during the outage, %s gets %+v, %v; want %d by the list in memory", name, user, got, err, want)
			}
		}
	}
	testkit.NoError(t, f.cluster.StartNode(standby))

	t.Log("After the failover, a scheduled step completes the rollout, and a rollback restores the first step.")
	testkit.AwaitSuccess(t, "the check to pass", func(ctx context.Context) error {
		_, err := flags.Ship(ctx, button, "green", experiment.Rollout{Schedule: []experiment.RolloutStep{{At: time.Now().Add(2 * time.Second), Percent: 100}}}, 0)
		return err
	})
	apps.awaitColors(t, "DE", "green")
	apps.awaitColors(t, "AT", "red")
	succeed(flags.Ship(ctx, button, "green", experiment.Rollout{Percent: new(30.0)}, 0))
	if got := apps.awaitColors(t, "DE", "gray", "green"); !maps.EqualFunc(got, firstStep, slices.Equal) {
		t.Errorf("after the rollback, got %v, want %v", got, firstStep)
	}
	succeed(flags.SwitchOff(ctx, "color"))
	apps.awaitColors(t, "DE", "gray")

	t.Log("The flag and the experiment are cleaned up.")
	list, err := flags.List(ctx, 0)
	if err != nil || list.Flags[0].Stale == "" || len(list.StaleExperiments) != 1 {
		t.Errorf("want a stale flag and a stale experiment, got %+v, %v", list, err)
	}
	succeed(f.admin.MoveExperiment(ctx, button, client.Archive, 0))
	testkit.NoError(t, flags.Delete(ctx, "color", true))
	apps.awaitColors(t, "DE", "fallback")
}

// A flag is reported as being in use, even if only an edge evaluates the flag.
func (s scenario) testFlag(t *testing.T) {
	t.Helper()
	key := "flag." + s.newUser()
	rules := []experiment.FlagRule{{When: `country == "DE"`, Value: experiment.StringValue("red")}}
	_, err := s.admin.Flags().Put(t.Context(), experiment.FlagDefinition{Key: key, Default: experiment.StringValue("gray"), Rules: rules}, 0)
	testkit.NoError(t, err)
	read := func(flag, country string) string {
		return s.app.execute(command{Op: "flag", User: key, Flag: flag, Attributes: map[string]any{"country": country}}).Color
	}
	testkit.AwaitSuccess(t, "the check to pass", func(ctx context.Context) error {
		got := []string{read(key, "DE"), read(key, "FR"), read("missing", "DE")}
		stored, err := s.admin.Flags().Get(ctx, key)
		if err == nil && (!slices.Equal(got, []string{"red", "gray", "default"}) || stored.EvaluatedAt.IsZero()) {
			err = fmt.Errorf("got the values %v and the flag %+v", got, stored)
		}
		return err
	})
	if history, err := s.admin.UnitHistory(t.Context(), user(key)); err != nil || len(history.Assignments) > 0 {
		t.Errorf("a flag must store no assignment, got %+v, %v", history, err)
	}
}
