package simulation_test

import (
	"context"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/tastes"
)

func checkModelPages(tab context.Context, t *testing.T, cluster *localcluster.Cluster, root string) {
	t.Helper()
	api, err := cluster.NodeClient(cluster.Members()[0].ID) // the node that serves the console
	if err != nil {
		t.Fatal(err)
	}
	bought := func(id, item string) client.Event {
		return client.ItemEvent(client.Unit{Type: "user", ID: id}, client.EventBought, item)
	}
	if _, err := api.Record(tab, []client.Event{bought("cook", "<b>pan</b>"), bought("cook", "lid"), bought("novice", "<b>pan</b>")}); err != nil {
		t.Fatal(err)
	}
	trained := chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		if err := loaded(ctx, tab); err != nil {
			return err
		}
		_, err := tastes.Train(ctx, api, client.ModelBoughtTogether, client.ModelSettings{})
		return err
	})
	remembered := chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error { // This caches the user's items, for which the page waits only briefly.
		_, err := tastes.Fresh(ctx, api, client.RecommendQuery{Unit: client.Unit{Type: "user", ID: "novice"}, Model: client.ModelBoughtTogether})
		return err
	})
	page := chromedp.Navigate(root + "models/bought_together")
	err = chromedp.Do(tab, chromedp.Navigate(root+"models"), press("Create model: Bought together"), see("trained every 6h"), trained,
		page, see("Version 1 (serving)"), press("Train now"), see("The change was saved."), trained,
		page, press("Roll back to version 1"), see("The model was rolled back"), see("Version 2 (inactive)"), accessible(t),
		chromedp.Navigate(root+"models"), see("held"), accessible(t), remembered,
		chromedp.Navigate(root+"customers?id=novice"), see("lid because of “<b>pan</b>”"), accessible(t))
	if err != nil {
		t.Fatal(err)
	}
}
