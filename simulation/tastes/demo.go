package tastes

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation"
)

// Experiment is the key of the experiment that Demo creates.
const Experiment = "also_bought"

// The probability that a customer buys a recommended item, from a preferred category and from any other category.
const (
	buyRatePreferred = 0.05
	buyRateOther     = 0.005
)

// Models returns the name of one recommendation model of each kind, with the control first.
func Models() []string {
	return []string{client.ModelMostPopular, client.ModelBoughtTogether, client.ModelALS}
}

// Shown is the result of Demo.
type Shown struct {
	Models []client.Model         `json:"models"`
	Sample client.Recommendations `json:"sample"` // the recommendations for the first customer
	Likes  string                 `json:"likes"`  // the preferred categories of the customer in Sample
	Report content.Report         `json:"report"`
}

// Demo loads a shop's purchase history and trains one model of each kind. Every customer then visits again and gets
// five recommendations from the model that an experiment assigns.
func Demo(ctx context.Context, c *client.Client, s Shop, progress io.Writer) (shown Shown, err error) {
	fmt.Fprintf(progress, "Loading the views and purchases of %s, who each prefer two of %d categories …\n",
		words.CountNoun(s.Customers, "simulated customer"), s.Shelves)
	if err := s.Load(ctx, c); err != nil {
		return shown, err
	}
	for _, name := range Models() {
		fmt.Fprintf(progress, "Training %s …\n", name)
		m, err := Train(ctx, c, name, client.ModelSettings{})
		if err != nil {
			return shown, err
		}
		shown.Models = append(shown.Models, m)
	}
	first := s.Customer(0)
	shown.Likes = first.Likes[0] + " and " + first.Likes[1]
	if shown.Sample, err = Fresh(ctx, c, client.RecommendQuery{Unit: first.Unit, Model: client.ModelALS, Limit: 5}); err != nil {
		return shown, err
	}
	fmt.Fprintf(progress, "The customers return in experiment %s. They buy %s of the recommended items in their preferred categories, and %s of other items …\n",
		Experiment, words.Percent(buyRatePreferred), words.Percent(buyRateOther))
	if err := simulation.Install(ctx, c, []client.Definition{definition()}); err != nil {
		return shown, err
	}
	visits, during := errgroup.WithContext(ctx)
	visits.SetLimit(16)
	for no := 0; no < s.Customers && during.Err() == nil; no++ {
		visits.Go(func() error { return simulateVisit(during, c, s.Customer(no)) })
	}
	if err := visits.Wait(); err != nil {
		return shown, err
	}
	shown.Report, err = c.Report(ctx, Experiment)
	return shown, err
}

// Load imports the customers' past views and purchases, dated yesterday.
func (s Shop) Load(ctx context.Context, c *client.Client) error {
	batch, yesterday := client.EventImport{UnitType: "user"}, time.Now().AddDate(0, 0, -1)
	for no := range s.Customers {
		customer := s.Customer(no)
		for eventType, items := range map[string][]string{client.EventBought: customer.Bought, client.EventViewed: customer.Viewed} {
			for _, item := range items {
				e := client.ItemEvent(customer.Unit, eventType, item)
				batch.Rows = append(batch.Rows, client.ImportedEvent{ID: e.ID, Unit: customer.Unit.ID, Type: e.Type, OccurredAt: yesterday, Properties: e.Properties})
			}
		}
		if len(batch.Rows) < 4000 && no < s.Customers-1 {
			continue
		}
		if result, err := c.ImportEvents(ctx, batch); err != nil {
			return err
		} else if len(result.Rejected) > 0 {
			return fmt.Errorf("an event was rejected: %s", result.Rejected[0].Reason)
		}
		batch.Rows = nil
	}
	return nil
}

// Train creates a model and waits until its training has finished.
func Train(ctx context.Context, c *client.Client, name string, settings client.ModelSettings) (client.Model, error) {
	models := c.Models()
	m, err := models.Apply(ctx, name, settings)
	if err != nil {
		return m, err
	}
	err = poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
		m, err = models.Get(ctx, name)
		return m.Answered == m.Asked, err // all requested trainings have finished
	})
	if err == nil && m.Error != "" {
		err = fmt.Errorf("train %s: %s", name, m.Error)
	}
	return m, err
}

// Fresh repeats a query until the recommendations reflect the unit's events, so that results do not depend on machine
// load.
func Fresh(ctx context.Context, c *client.Client, q client.RecommendQuery) (answer client.Recommendations, err error) {
	err = poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
		answer, err = c.Models().Recommend(ctx, q)
		return !answer.Stale && answer.Version > 0, err
	})
	return answer, err
}

// definition returns the demo's experiment, which has one treatment for each model.
func definition() client.Definition {
	d := client.Definition{
		Key: Experiment, Layer: "recommendations", Slots: []client.Slots{{From: 0, To: experiment.SlotCount}},
		Metrics: []client.Metric{
			{Key: "sales", Kind: experiment.MetricSales, Event: experiment.EventPurchase},
			{Key: "buyers", Kind: experiment.MetricConversion, Event: experiment.EventPurchase},
			{Key: "bought_per_shown", Kind: experiment.MetricCount, Event: client.EventBought, Per: client.EventRecommended, Observed: true},
		},
	}
	for i, name := range Models() {
		d.Treatments = append(d.Treatments, client.Arm{Key: name, Control: i == 0, Weight: 1, Values: map[string]experiment.Value{"model": experiment.StringValue(name)}})
	}
	return d
}

// simulateVisit makes an application's calls for one page view, and sends the customer's resulting purchases.
func simulateVisit(ctx context.Context, c *client.Client, customer Customer) error {
	treatment, err := c.Treatment(ctx, customer.Unit, Experiment)
	if err != nil {
		return err
	}
	answer, err := Fresh(ctx, c, client.RecommendQuery{Unit: customer.Unit, Model: treatment.StringOr("model", client.ModelMostPopular), Limit: 5})
	if err != nil {
		return err
	}
	if _, err := c.Expose(ctx, customer.Unit, time.Now(), Experiment); err != nil {
		return err
	}
	events := answer.Shown()
	var total int64
	for _, recommended := range answer.Items {
		if chance := customer.Float64(); chance < buyRateOther || chance < buyRatePreferred && customer.Wants(recommended.Item) {
			events, total = append(events, client.ItemEvent(customer.Unit, client.EventBought, recommended.Item)), total+500+customer.Int64N(2500)
		}
	}
	if total > 0 {
		events = append(events, client.Event{ID: uuid.NewString(), Unit: customer.Unit, Type: experiment.EventPurchase, ItemsTotal: &total, Currency: "EUR"})
	}
	if len(events) > 0 {
		_, err = c.Record(ctx, events)
	}
	return err
}
