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

// Experiment is the key of that of Demo.
const Experiment = "also_bought"

// The chance that a customer buys an item that is shown.
const (
	ifWanted  = 0.05
	otherwise = 0.005
)

// Models returns one name of each kind, the control first.
func Models() []string {
	return []string{client.ModelMostPopular, client.ModelBoughtTogether, client.ModelALS}
}

// Shown is what Demo has come to.
type Shown struct {
	Models []client.Model         `json:"models"`
	Sample client.Recommendations `json:"sample"`
	Likes  string                 `json:"likes"` // the customer of the sample
	Report content.Report         `json:"report"`
}

// Demo loads the past of a shop, trains a model of each kind, and has every customer come once more,
// to be shown five items by the model that an experiment names.
func Demo(ctx context.Context, c *client.Client, s Shop, progress io.Writer) (shown Shown, err error) {
	fmt.Fprintf(progress, "Loading what %s have viewed and bought, each of whom likes two of %d shelves …\n", words.Counted(s.Customers, "simulated customer"), s.Shelves)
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
	fmt.Fprintf(progress, "They come again, in the experiment %s, and buy %s of the items shown from their shelves, %s of others …\n",
		Experiment, words.Percent(ifWanted), words.Percent(otherwise))
	if err := simulation.Install(ctx, c, []client.Definition{definition()}); err != nil {
		return shown, err
	}
	visits, during := errgroup.WithContext(ctx)
	visits.SetLimit(16)
	for no := 0; no < s.Customers && during.Err() == nil; no++ {
		visits.Go(func() error { return visit(during, c, s.Customer(no)) })
	}
	if err := visits.Wait(); err != nil {
		return shown, err
	}
	shown.Report, err = c.Report(ctx, Experiment)
	return shown, err
}

// Load stores what the customers did yesterday.
func (s Shop) Load(ctx context.Context, c *client.Client) error {
	batch, yesterday := client.EventImport{UnitType: "user"}, time.Now().AddDate(0, 0, -1)
	for no := range s.Customers {
		one := s.Customer(no)
		for eventType, items := range map[string][]string{client.EventBought: one.Bought, client.EventViewed: one.Viewed} {
			for _, item := range items {
				e := client.ItemEvent(one.Unit, eventType, item)
				batch.Rows = append(batch.Rows, client.ImportedEvent{ID: e.ID, Unit: one.Unit.ID, Type: e.Type, OccurredAt: yesterday, Properties: e.Properties})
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

// Train makes a model and waits for its first version.
func Train(ctx context.Context, c *client.Client, name string, settings client.ModelSettings) (client.Model, error) {
	models := client.Models{Client: c}
	m, err := models.Apply(ctx, name, settings)
	if err != nil {
		return m, err
	}
	err = poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
		m, err = models.Get(ctx, name)
		return m.Answered == m.Asked, err
	})
	if err == nil && m.Error != "" {
		err = fmt.Errorf("train %s: %s", name, m.Error)
	}
	return m, err
}

// Fresh asks until the answer goes by the unit's events, so that a busy machine does not change what comes of it.
func Fresh(ctx context.Context, c *client.Client, q client.RecommendQuery) (answer client.Recommendations, err error) {
	err = poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
		answer, err = client.Recommend(ctx, c, q)
		return !answer.Stale && answer.Version > 0, err
	})
	return answer, err
}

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

// visit is what a shop's server does for one page, and what the customer makes of it.
func visit(ctx context.Context, c *client.Client, who Customer) error {
	treatment, err := c.Treatment(ctx, who.Unit, Experiment)
	if err != nil {
		return err
	}
	answer, err := Fresh(ctx, c, client.RecommendQuery{Unit: who.Unit, Model: treatment.StringOr("model", client.ModelMostPopular), Limit: 5})
	if err != nil {
		return err
	}
	if _, err := c.Expose(ctx, who.Unit, time.Now(), Experiment); err != nil {
		return err
	}
	events := answer.Shown()
	var total int64
	for _, one := range answer.Items {
		if chance := who.Float64(); chance < otherwise || chance < ifWanted && who.Wants(one.Item) {
			events, total = append(events, client.ItemEvent(who.Unit, client.EventBought, one.Item)), total+500+who.Int64N(2500)
		}
	}
	if total > 0 {
		events = append(events, client.Event{ID: uuid.NewString(), Unit: who.Unit, Type: experiment.EventPurchase, ItemsTotal: &total, Currency: "EUR"})
	}
	if len(events) > 0 {
		_, err = c.Record(ctx, events)
	}
	return err
}
