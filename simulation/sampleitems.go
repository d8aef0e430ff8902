package simulation

import (
	"math/rand/v2"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// sampleCatalog returns the IDs of the sample items by category, each category in order of popularity.
func sampleCatalog() [][]string {
	var catalog [][]string
	for _, category := range [][]string{
		{"tea", "sencha", "earl-grey", "assam", "chai", "oolong", "matcha", "rooibos", "jasmine", "teapot", "strainer"},
		{"coffee", "espresso", "house-blend", "decaf", "ethiopia", "colombia", "filters", "grinder", "moka-pot", "scale", "frother"},
		{"baking", "flour", "yeast", "vanilla", "cocoa", "almonds", "loaf-tin", "whisk", "rolling-pin", "sieve", "apron"},
		{"pasta", "spaghetti", "penne", "pesto", "olive-oil", "parmesan", "passata", "gnocchi", "capers", "grater", "colander"},
		{"spices", "pepper", "paprika", "cumin", "turmeric", "chili", "cardamom", "saffron", "sumac", "mortar", "rack"},
		{"breakfast", "muesli", "oats", "honey", "jam", "granola", "maple-syrup", "raisins", "marmalade", "bowl", "egg-cup"},
	} {
		var items []string
		for _, name := range category[1:] {
			items = append(items, "sample/"+category[0]+"/"+name)
		}
		catalog = append(catalog, items)
	}
	return catalog
}

// sampleItemEvents returns the items that were viewed and bought in the orders among events. Each user chooses most items from
// one category, so that recommendation models have a pattern to learn.
func sampleItemEvents(events []client.ImportedEvent) (itemEvents []client.ImportedEvent) {
	rng, catalog, favorites := rand.New(rand.NewPCG(3, 4)), sampleCatalog(), map[string]int{}
	for _, order := range events {
		if order.Type != experiment.EventPurchase || *order.ItemsTotal < 0 {
			continue
		}
		if _, ok := favorites[order.Unit]; !ok {
			favorites[order.Unit] = rng.IntN(len(catalog))
		}
		add := func(eventType, item string, at time.Time) {
			itemEvents = append(itemEvents, client.ImportedEvent{
				ID: uuid.NewSHA1(uuid.Nil, []byte(order.ID+eventType+item)).String(), Unit: order.Unit, Type: eventType, OccurredAt: at,
				Properties: map[string]experiment.Value{client.ItemProperty: experiment.StringValue(item)},
			})
		}
		for i := range 5 {
			category := catalog[favorites[order.Unit]]
			if rng.IntN(6) == 0 {
				category = catalog[rng.IntN(len(catalog))]
			}
			item := category[min(rng.IntN(len(category)), rng.IntN(len(category)))]
			add(client.EventViewed, item, order.OccurredAt.Add(-time.Duration(i+1)*20*time.Second))
			if i < 3 {
				add(client.EventBought, item, order.OccurredAt)
			}
		}
	}
	return itemEvents
}
