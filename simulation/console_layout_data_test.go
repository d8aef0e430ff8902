package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/tastes"
)

// The names in the layout test have no spaces or dashes at which a line could break, and are wider than a phone.
const (
	runningKey = "checkout_delivery_promise_for_returning_customers_2027_q1"
	draftKey   = "pricing_free_shipping_threshold_for_marketplace_sellers"
	stoppedKey = "product_page_bigger_pictures_on_small_screens_second_try"
	longFlag   = "checkout.express_payment_buttons_above_the_basket_summary"
	longName   = "warehouse_returns_northern_europe_weekly" // for objects whose names have at most 40 characters
	longWord   = "Lieferzeitversprechenbenachrichtigungseinstellungen"
	longOwner  = "checkout.and.payments.growth.team@marketplace.shop.example"
	longUserID = "7f3c9a1e5b2d4f6a8c0e1b3d5f7a9c2e4b6d8f0a1c3e5b7d9f2a4c6e8b0d1f3a"
)

// installLayoutData gives every page of the console something to show, and returns the path of a share link. The feed and
// the sink use dir.
func installLayoutData(ctx context.Context, t *testing.T, cluster *localcluster.Cluster, dir string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	api, err := cluster.NodeClient(cluster.Members()[0].ID) // the node that serves the pages
	if err != nil {
		t.Fatal(err)
	}
	for _, install := range []func() error{
		func() error { return installDefinitions(ctx, api) },
		func() error { return installExperiments(ctx, api) },
		func() error { return installModel(ctx, api) },
		func() error { return installFeedAndSink(ctx, api, dir) },
		func() error { return installUsersAndLease(ctx, api) },
	} {
		if err := install(); err != nil {
			t.Error(err)
		}
	}
	link, err := api.Links().Share(ctx, experiment.Link{Experiment: runningKey, For: longOwner, ExpiresAt: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	return link.Path
}

// installDefinitions creates a segment, a shared metric, a domain that requires approval, and a live, a deleted and a proposed flag.
func installDefinitions(ctx context.Context, api *client.Client) error {
	rule := `email.endsWith("@` + longWord + `.example") && country in ["DE", "AT", "CH"]`
	_, errSegment := api.Targets().PutSegment(ctx, experiment.Segment{Key: longName, Description: "Staff of " + longOwner, Rule: rule}, 0)
	_, errDomain := api.Targets().PutDomain(ctx, experiment.Domain{
		Key: longName, Parent: experiment.EveryoneDomain, Description: longWord, Slots: []client.Slots{{From: 7000, To: 9500}}, Holdout: 500, SecondPerson: true,
	}, 0)
	_, errMetric := api.SharedMetrics().Put(ctx, client.SharedMetric{
		Metric: client.Metric{Key: longName, Name: longWord, Kind: experiment.MetricCount, Event: longName, LowerIsBetter: true}, Description: longWord,
	}, 0)
	_, errFlag := api.Flags().Put(ctx, experiment.FlagDefinition{
		Key: longFlag, Owner: longOwner, Description: "Shows " + longWord, Default: experiment.StringValue("below"),
		Rules: []experiment.FlagRule{
			{When: rule, Value: experiment.StringValue(longWord)},
			{Value: experiment.StringValue("above"), Rollout: experiment.Rollout{Percent: new(12.5)}},
		},
	}, 0)
	other := experiment.FlagDefinition{Key: "old." + longName, Owner: longOwner, Description: longWord, Default: experiment.BoolValue(false)}
	_, errOld := api.Flags().Put(ctx, other, 0)
	errDelete := api.Flags().Delete(ctx, other.Key, false)
	other.Key, other.Rules = "new."+longName, []experiment.FlagRule{{When: rule, Domain: longName, Value: experiment.BoolValue(true)}}
	_, errProposal := api.Flags().Put(ctx, other, 0)
	return errors.Join(errSegment, errDomain, errMetric, errFlag, errOld, errDelete, errProposal)
}

// newLayoutTrial returns an experiment with three treatments, five metrics and many tags.
func newLayoutTrial(key, name string, usersPerTreatment int) trial {
	e := newTrial(key, name, usersPerTreatment, [2]int{14, 20}, [2]int{32, 26}, [2]int{12, 18})
	e.Owner, e.Description = longOwner, "Does a delivery date next to the price increase sales? See https://wiki.shop.example/experiments/"+key
	e.Tags = []string{longName, "checkout", "delivery", "mobile web", "iOS", "Android", "2027 Q1", "returning customers", "Österreich", "growth"}
	e.Treatments = append(e.Treatments, client.Arm{
		Key: longName, Name: longWord, Weight: 1, Values: map[string]experiment.Value{key: experiment.StringValue(longWord)},
	})
	e.Metrics = append(e.Metrics,
		client.Metric{Key: "order_value", Name: "Average order value after discounts and returns", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase", Guardrail: true, Margin: 0.02},
		client.Metric{Key: "purchases_per_user_within_the_first_two_weeks_after_exposure", Kind: experiment.MetricCount, Event: "purchase", Observed: true},
		client.Metric{Key: "funnel", Name: longWord, Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"session"}, Observed: true},
	)
	return e
}

// installExperiments creates a running experiment whose weights have changed, a shipped experiment, and a draft that waits for approval.
func installExperiments(ctx context.Context, api *client.Client) error {
	running, stopped := newLayoutTrial(runningKey, "Delivery promise: "+longWord, 400), newLayoutTrial(stoppedKey, "", 200)
	draft := newLayoutTrial(draftKey, "Free shipping from 20 EUR for marketplace sellers in Germany, Austria and Switzerland", 0)
	if err := errors.Join(running.run(ctx, api), installLargePurchases(ctx, api), stopped.run(ctx, api)); err != nil {
		return err
	}
	running.Treatments[1].Weight = 3
	_, errWeights := api.ReviseExperiment(experiment.WithNote(ctx, experiment.Note{Reason: "Requested by " + longOwner, AcceptBias: true}), running.Definition, 2)
	day := time.Now().AddDate(0, 0, -6).Format(time.DateOnly)
	_, errNote := api.Notes().Put(ctx, runningKey, content.Note{ID: "sale", Text: "Newsletter about " + longWord, FirstDay: day, LastDay: day})
	_, errStop := api.StopExperiment(ctx, stoppedKey, experiment.Outcome{Ship: "new"}, 0)
	_, errConclusion := api.Conclusions().Put(ctx, stoppedKey, 1, "We shipped Tomorrow, because more users bought.\n"+longWord+" had no effect. Ask "+longOwner+".")
	_, errLayer := api.Targets().CreateLayer(ctx, experiment.Layer{Key: draft.Layer, UnitType: "user", Domain: longName})
	_, errDraft := api.CreateExperiment(ctx, draft.Definition)
	return errors.Join(errWeights, errNote, errStop, errConclusion, errLayer, errDraft)
}

// installLargePurchases gives the running experiment's treatments amounts of 5,000, 50,000 and 500,000 HUF per user. The larger
// amounts do not fit into a column of the results together with their currency.
func installLargePurchases(ctx context.Context, api *client.Client) error {
	events := client.EventImport{UnitType: "user"}
	for treatment, cents := range []int{2e6, 2e7, 2e8} {
		for user := range 100 {
			event := purchaseOf(fmt.Sprint(runningKey, "-", treatment, "-", user), time.Now().Add(-time.Minute), cents)
			event.Currency = "HUF"
			events.Rows = append(events.Rows, event)
		}
	}
	_, err := api.ImportEvents(ctx, events)
	return err
}

// installModel trains two versions of a model, and adds a rule that excludes items.
func installModel(ctx context.Context, api *client.Client) error {
	events := []client.Event{client.ItemEvent(client.Unit{Type: "user", ID: longUserID}, client.EventBought, longWord+"0")}
	for i := range 900 {
		user := client.Unit{Type: "user", ID: fmt.Sprint("buyer-", i/3)}
		events = append(events, client.ItemEvent(user, client.EventBought, fmt.Sprint(longWord, (i/3+i%3*7)%40)))
	}
	if _, err := api.Record(ctx, events); err != nil {
		return err
	}
	for _, days := range []int{90, 60} {
		if _, err := tastes.Train(ctx, api, longName, client.ModelSettings{Kind: client.ModelBoughtTogether, Days: days}); err != nil {
			return err
		}
	}
	return api.Models().SetRule(ctx, client.ItemRule{Name: longName, Items: []string{longWord + "1"}, Prefixes: []string{"GIFT-"}})
}

// installFeedAndSink runs a feed that rejects a row, and adds a sink.
func installFeedAndSink(ctx context.Context, api *client.Client, dir string) error {
	file := filepath.Join(dir, longName+"_2027_01_31.csv")
	if err := os.WriteFile(file, []byte("n\n"+strings.Repeat("1\n", 1200)+longWord+"\n"), 0o600); err != nil {
		return err
	}
	definition := fmt.Sprintf("name: %s\nfrom: {address: %s, settle: 0s}\nto: {table: {name: %[1]s, columns: {n: integer}}}\nschedule: 03:00 Europe/London\nmax_rejects: 10%%\n", longName, file)
	_, errFeed := api.Feeds().Apply(ctx, longName, client.FeedText{Text: definition})
	_, errRun := api.Feeds().Run(ctx, longName, client.FeedRange{})
	exports := filepath.Join(dir, longWord)
	errDir := os.Mkdir(exports, 0o700)
	_, errSink := api.Sinks().Add(ctx, pipeline.Addition{Sink: pipeline.Sink{Name: longName, To: exports}})
	if err := errors.Join(errFeed, errRun, errDir, errSink); err != nil {
		return err
	}
	return poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		feed, err := api.Feeds().Get(ctx, longName)
		return feed.Asked == feed.Answered, err
	})
}

// installUsersAndLease creates a user with a history, a tester, an excluded user, a token, a console user and an SDK lease.
func installUsersAndLease(ctx context.Context, api *client.Client) error {
	user := client.Unit{Type: "user", ID: longUserID}
	order := purchaseOf(longUserID, time.Now(), 1234567)
	order.OrderID, order.Properties = longUserID, map[string]experiment.Value{"campaign": experiment.StringValue(longWord)}
	_, errExpose := api.ImportAssignments(ctx, client.AssignmentImport{
		Experiment: runningKey, UnitType: "user", Exposed: true, Rows: []client.ImportedAssignment{{Unit: longUserID, Treatment: longName, AssignedAt: time.Now()}},
	})
	_, errTreatments := api.TreatmentsOfMany(ctx, []client.Question{{Unit: user, Attributes: map[string]any{"shop": "results", longName: true}}})
	_, errOrder := api.ImportEvents(ctx, client.EventImport{UnitType: "user", Rows: []client.ImportedEvent{order}})
	errTester := api.Targets().TryTreatment(ctx, runningKey, client.Unit{Type: "user", ID: longOwner}, longName)
	errExclude := api.Targets().Exclude(ctx, client.Unit{Type: "user", ID: "bot" + longUserID}, "Crawler of "+longOwner)
	_, errToken := api.Access().AddToken(ctx, pgcluster.Holder{Name: longName, Person: longOwner, Roles: []string{"viewer", "owner:" + longOwner}})
	_, errPerson := api.Access().SetPerson(ctx, longOwner, []string{"experimenter", "dba"})
	// The lease comes last, because edits would wait for it.
	_, errLease := api.Leases().Renew(ctx, uuid.NewString(), experiment.Renewal{Form: experiment.LeaseForm, Name: longName + ".eu_central_1.compute.internal/4711", Seconds: 3600, No: 1})
	return errors.Join(errExpose, errTreatments, errOrder, errTester, errExclude, errToken, errPerson, errLease)
}
