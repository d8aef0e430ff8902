package simulation

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// InstallSamples installs the experiments of Samples, marked as samples. A cluster that has no experiments also gets their
// history (see Furnish), the items of the orders, a recommendation model of each kind, and attribute names for targeting
// rules. The models are trained in the background. The client needs the roles experimenter, assign and ingest.
func InstallSamples(ctx context.Context, c *client.Client, now time.Time) error {
	existing, err := c.Experiments(ctx, "")
	if err != nil {
		return fmt.Errorf("install sample experiments: %w", err)
	}
	if err := Install(ctx, c, markedSamples()); err != nil || len(existing) > 0 {
		return err
	}
	data := newSampleData(now)
	data.events = append(data.events, sampleItemEvents(data.events)...)
	if err := data.store(ctx, c); err != nil {
		return err
	}
	for _, kind := range []string{client.ModelMostPopular, client.ModelBoughtTogether, client.ModelALS} {
		if _, err := c.Models().Apply(ctx, kind, client.ModelSettings{}); err != nil {
			return fmt.Errorf("create the sample model %s: %w", kind, err)
		}
	}
	// The user is enrolled already, so this request only makes the attribute names known.
	key := Samples()[0].Key
	_, err = c.Ask(ctx, client.Question{
		Unit: client.Unit{Type: unitType, ID: data.assigned[key][0].Unit}, Experiments: []string{key},
		Attributes: map[string]any{"country": "DE", "device": "mobile", "orders": 2, "signed_in": true},
	})
	if err != nil {
		return fmt.Errorf("send the sample attributes: %w", err)
	}
	return nil
}

// markedSamples returns Samples with display names and a tag that identify them as samples. Samples itself has only the fields that
// every release accepts.
func markedSamples() []client.Definition {
	names := map[string]string{"checkout_button": "Sample: Green checkout button", "search_columns": "Sample: Search result columns"}
	samples := Samples()
	for i := range samples {
		d := &samples[i]
		d.Name, d.Tags = names[d.Key], []string{"sample"}
		d.Description += " This is a sample experiment with simulated users."
	}
	return samples
}
